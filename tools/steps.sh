# shellcheck shell=bash
# What the scripts of this folder share: named steps with times, quiet commands whose log is
# shown when they fail. Sourced, never run.

ROOT="$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)"
readonly ROOT

# Objects compiled in one checkout serve every other one.
export CCACHE_BASEDIR="${CCACHE_BASEDIR:-$ROOT}"
export CCACHE_NOHASHDIR="${CCACHE_NOHASHDIR:-1}"
export CCACHE_PCH_EXTSUM=1 # tools/quick/precompile.py writes the checksums.
export CCACHE_SLOPPINESS="${CCACHE_SLOPPINESS:-pch_defines,time_macros,include_file_mtime,include_file_ctime}"

# Contributors and CI get all warnings, as errors. A build folder keeps these options.
# shellcheck disable=SC2034
readonly STRICT=(-Dwarning_level=3 -Dwerror=true) LENIENT=(-Dwarning_level=0 -Dwerror=false)

say() { printf '%s\n' "$*"; }
fail() {
  printf '%s: %s\n' "$(basename "$0")" "$*" >&2
  exit 1
}

# An empty log file for this run of the script; prints its path.
new_log() {
  mkdir -p "$ROOT/build-logs"
  : >"$ROOT/build-logs/$1.log"
  printf '%s' "$ROOT/build-logs/$1.log"
}

# Prints the last "[n/m]" that a build wrote to LOG, over and over, on one line of the terminal.
show_progress() {
  local log=$1 name=$2 at
  # It ends with its script, however that ends: Ctrl-C does not reach what runs in the background.
  while sleep 1 && kill -0 "$$" 2>/dev/null; do
    at="$(tail -c 4000 "$log" 2>/dev/null | grep -o '^\[[0-9]*/[0-9]*\]' | tail -n 1 || true)"
    printf '\r==> %s %s' "$name" "$at"
  done
}

# step NAME LOG COMMAND...: runs COMMAND, adds its output to LOG and says how long it took. When it
# fails, shows the end of LOG and returns COMMAND's status.
step() {
  local name=$1 log=$2 started=$SECONDS status=0 watcher=
  shift 2
  printf '\n### %s: %s\n' "$name" "$*" >>"$log"
  if [[ -t 1 ]]; then
    show_progress "$log" "$name" &
    watcher=$!
  fi
  printf '==> %s' "$name"
  "$@" >>"$log" 2>&1 || status=$?
  if [[ -n $watcher ]]; then
    kill "$watcher" 2>/dev/null || true
    wait "$watcher" 2>/dev/null || true
    printf '\r\033[K==> %s' "$name"
  fi
  if ((status == 0)); then
    printf ': %ds\n' "$((SECONDS - started))"
    return 0
  fi
  printf ': failed after %ds (exit status %d)\n' "$((SECONDS - started))" "$status"
  {
    printf -- '--- the end of %s\n' "$log"
    tail -n 40 "$log"
    printf -- '---\n'
  } >&2
  return "$status"
}

# Prints the compiler of the quick profile: Clang 22 or later, if it uses the C++ library of GCC 16 or later.
quick_compiler() {
  local compiler probe=$'#include <span>\nstatic_assert(__clang_major__ >= 22 && _GLIBCXX_RELEASE >= 16);'
  for compiler in clang++-22 clang++; do
    if "$compiler" -std=c++23 -x c++ -fsyntax-only - 2>/dev/null <<<"$probe"; then
      if command -v ccache >/dev/null; then say "ccache $compiler"; else say "$compiler"; fi
      return 0
    fi
  done
  return 1
}

is_quick() { grep -qs ATOLL_QUICK_PROFILE "$1/build.ninja"; }

# build_folder PROFILE: prints the folder for the profile quick or optimized. A real folder `build` serves for both,
# because no link can take its place. Without a suitable Clang, or with a compiler of the user's choice, both are optimized.
build_folder() {
  if [[ -d $ROOT/build && ! -L $ROOT/build ]]; then
    if [[ $1 == optimized ]] && is_quick "$ROOT/build"; then
      fail "found the quick profile in the folder $ROOT/build, expected an optimized build; remove that folder"
    fi
    say "$ROOT/build"
  elif [[ $1 == quick && -z ${CXX:-} ]] && quick_compiler >/dev/null; then
    say "$ROOT/build-quick"
  else
    say "$ROOT/build-optimized"
  fi
}

# link_build BUILD_DIR: makes build/atoll and build/atolld the programs of that folder.
link_build() { [[ $1 == "$ROOT/build" ]] || ln -sfnT "${1##*/}" "$ROOT/build"; }

say_profile() {
  if is_quick "$1"; then
    say "==> profile: quick, in ${1##*/}. For measurements and production, run tools/quickstart --optimized"
  else
    say "==> profile: optimized, in ${1##*/}"
  fi
}

# configure BUILD_DIR OPTION...: sets the build folder up, or gives an existing folder these options. If that fails, the
# folder keeps its earlier options. A new folder compiles files in batches, which shortens the first build.
configure() {
  local dir=$1
  shift
  if [[ -f $dir/build.ninja ]]; then
    meson setup --reconfigure "$dir" "$ROOT" "$@"
  else
    rm -rf "$dir/meson-private" # A failed setup leaves its options there.
    if [[ $dir == "$ROOT/build-quick" ]]; then
      CXX="$(quick_compiler)" meson setup "$dir" "$ROOT" -Dbatch=true -Dprofile=quick "$@"
    else
      meson setup "$dir" "$ROOT" -Dbatch=true "$@"
    fi
  fi
}

# compile BUILD_DIR TARGET...: runs one compiler for each processor, as far as each compiler can have 2 GiB of memory.
# Large pages save the compilers most of their page faults.
compile() {
  local jobs
  jobs="$(awk -v cores="$(nproc)" '/^MemTotal/ { fit = int($2 / 2097152 + 0.25); print (fit < 1 ? 1 : fit < cores ? fit : cores) }' /proc/meminfo)"
  GLIBC_TUNABLES="${GLIBC_TUNABLES:-glibc.malloc.hugetlb=1}" ninja -j "$jobs" -C "$@"
}
