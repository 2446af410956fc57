# shellcheck shell=bash
# These functions find the libraries and licenses that the archive, the image and the Debian packages bundle. They read
# the Debian system in $sysroot, which is this machine by default, and run none of its programs.

sysroot=""
triplet="$(dpkg-architecture -qDEB_BUILD_MULTIARCH)"
declare -A libraries=() # The path of each library within $sysroot, by its soname.
packages=()
read -ra compiler <<<"${CXX:-c++}"

# install_runtime FOLDER: copies the compiler's libstdc++, which is newer than Debian's. Its search path would lead to
# the compiler's folders.
install_runtime() {
  install -D -m 644 -s --strip-program="$triplet-strip" "$("${compiler[@]}" -print-file-name=libstdc++.so.6)" -t "$1"
  patchelf --remove-rpath "$1/libstdc++.so.6"
}

# Prints the name, the version and the source of that library.
describe_runtime() {
  local release
  release="$("${compiler[@]}" -E -P -x c++ -include version - <<<_GLIBCXX_RELEASE | tail -n 1)"
  echo "libstdc++ $release https://gcc.gnu.org/releases.html"
}

query_packages() { dpkg-query --admindir="$sysroot/var/lib/dpkg" "$@"; }

# find_libraries FILE...: adds the libraries that the files load, directly or not, to $libraries.
find_libraries() {
  # shellcheck disable=SC2046
  add_libraries $(readelf --dynamic "$@" | sed -n 's/.*(NEEDED).*\[\(.*\)\]$/\1/p')
}

# add_libraries SONAME...: adds these libraries, and those that they load, to $libraries. It leaves out libstdc++.
add_libraries() {
  local name path
  for name in "$@"; do
    [[ ! -v libraries[$name] && $name != libstdc++.so.6 ]] || continue
    path=/usr/lib/$triplet/$name
    [[ -e $sysroot$path ]] || path=${path#/usr}
    if [[ ! -e $sysroot$path ]]; then
      echo "found no $sysroot/usr$path, expected programs that were built on this release of Debian" >&2
      return 1
    fi
    libraries[$name]=$path
    find_libraries "$sysroot$path"
  done
}

# find_packages [PACKAGE...]: sets $packages to these packages, those of $libraries, and those whose code is compiled
# into the programs.
find_packages() {
  local path owner
  packages=("$@")
  for path in "${libraries[@]}" \
    /usr/include/{boost/version.hpp,CLI/CLI.hpp,lua5.1/lua.h,msgpack.hpp,nlohmann/json.hpp,zmq.hpp}; do
    # dpkg knows a library either under /usr/lib or under /lib.
    owner="$(query_packages --search "$path" 2>/dev/null || query_packages --search "${path#/usr}")"
    packages+=("${owner%%: *}")
  done
  mapfile -t packages < <(printf '%s\n' "${packages[@]}" | sort -u)
}

# copy_licenses NOTICES TEXTS: copies the notices of $packages and of libstdc++, and the licenses that they cite.
copy_licenses() {
  local package
  for package in "${packages[@]%:*}" libstdc++6; do
    install -D -m 644 "$sysroot/usr/share/doc/$package/copyright" "$1/$package/copyright"
  done
  cp -r /usr/share/common-licenses "$2"
}
