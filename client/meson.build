client_lib = static_library('client',
  'blocking_calls.cc',
  'caller.cc',
  'calls.cc',
  'client.cc',
  'client_key.cc',
  'conditional_calls.cc',
  'core.cc',
  'core_answers.cc',
  'core_links.cc',
  'core_receipts.cc',
  'core_regions.cc',
  'core_statistics.cc',
  'distance.cc',
  'feed.cc',
  'learned_topology.cc',
  'links.cc',
  'loop.cc',
  'loop_callers.cc',
  'ordered_calls.cc',
  'ranking.cc',
  'region_watch.cc',
  'routes.cc',
  'scan_calls.cc',
  'session.cc',
  'shared_reads.cc',
  'stream_calls.cc',
  'subscription.cc',
  'transaction.cc',
  include_directories: root_inc,
  override_options: batch_options,
  dependencies: [pch['base'], crdt_dep, topology_dep, request_dep, zmq_dep, threads_dep])
client_dep = declare_dependency(link_with: client_lib, include_directories: root_inc,
  dependencies: [crdt_dep, topology_dep, request_dep, threads_dep])

abi = '0.7'  # the version that changed it last
# What applications link: the same code with all rooms below it, shared and static, headers and atoll.pc.
atoll_libraries = both_libraries('atoll',
  link_whole: [client_lib, request_lib, topology_lib, crdt_lib, crdt_with_canaries_lib],
  dependencies: [zmq_dep, xxhash_dep, tomlplusplus_dep, threads_dep],
  link_args: '-Wl,--version-script=' + meson.current_source_dir() / 'libatoll.map',
  link_depends: 'libatoll.map',
  version: abi + '.' + meson.project_version().split('.')[1],
  soversion: abi,
  install: true)
import('pkgconfig').generate(
  name: 'atoll',
  filebase: 'atoll',
  description: 'Client library of Atoll, a multi-region key-value store',
  libraries: ['-L${libdir}', '-latoll'],
  # Names and no packages: libzmq.pc requires packages that Debian does not have, and these are linked shared
  # even where libatoll is not.
  libraries_private: ['-lzmq', '-lxxhash', '-ltomlplusplus', '-pthread'],
  version: meson.project_version())
install_headers = find_program('install_headers.py')
meson.add_install_script(install_headers, meson.project_source_root(),
  get_option('includedir') / 'atoll', install_tag: 'devel')

# For find_package(atoll) of CMake.
cmake = import('cmake')
cmake.write_basic_package_version_file(name: 'atoll', version: meson.project_version())
cmake.configure_package_config_file(name: 'atoll', input: 'atollConfig.cmake.in',
  configuration: {'libdir': get_option('libdir'), 'includedir': get_option('includedir')})

# For dependency('atoll') of another Meson project: the headers as they would be installed.
if meson.is_subproject()
  run_command(install_headers, meson.project_source_root(), meson.current_build_dir() / 'include' / 'atoll', check: true)
  meson.override_dependency('atoll', declare_dependency(link_with: atoll_libraries,
    include_directories: include_directories('include'), version: meson.project_version()))
endif
