# Atoll's container image (docs/operations/containers.md):
#
#   docker build -f Containerfile -t atoll .
#   podman build --format docker -t atoll .      (Podman's own format has no health checks)

# The base must be Debian 12 or 13 with GCC 16. Only the libraries that Atoll loads go from there into the image.
ARG BASE=gcc:16

FROM ${BASE} AS toolchain
COPY tools/packages tools/steps.sh /src/tools/
RUN apt-get update && \
    DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends \
      $(bash /src/tools/packages build --list | grep -vx ccache) busybox ca-certificates patchelf redis-tools && \
    apt-get clean

FROM toolchain AS configured
COPY . /src
RUN meson setup /build /src -Dbatch=true -Dtests=false

FROM configured AS compiled
# By default, one compiler runs for each processor, as far as each compiler can have 2 GiB of memory.
ARG JOBS=""
RUN ninja -C /build atoll -j "${JOBS:-$(awk -v cores="$(nproc)" \
      '/^MemTotal/ { fit = int($2 / 2097152); print (fit < 1 ? 1 : fit < cores ? fit : cores) }' /proc/meminfo)}" && \
    bash /src/tools/profile /build

FROM toolchain AS assembled
COPY --from=compiled /build/atolld /build/atoll /programs/
COPY LICENSE /src/
COPY tools/bundle /src/tools/bundle
COPY tools/container /src/tools/container
RUN bash /src/tools/container/assemble /programs /image

FROM scratch
COPY --from=assembled /image /
LABEL org.opencontainers.image.title="Atoll" \
      org.opencontainers.image.description="An active-active, Redis-compatible key-value store" \
      org.opencontainers.image.licenses="Apache-2.0"
ENV PATH=/usr/bin
USER 10001:10001
WORKDIR /var/lib/atoll
VOLUME /var/lib/atoll
EXPOSE 7000 8000 9000 10000 11000 12000 13000 13030 13060
HEALTHCHECK --interval=5s --timeout=5s --start-period=60s --retries=3 CMD ["atoll-health"]
ENTRYPOINT ["atoll-entrypoint"]
