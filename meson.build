project('atoll', 'cpp',
  version: '0.8.0',
  license: 'Apache-2.0',
  meson_version: '>=1.0',
  default_options: [
    'warning_level=0', 'optimization=2', 'debug=false', 'b_ndebug=false',
    'default_library=static', 'b_pie=true',
  ])

# Debian 12's Meson does not know this value of cpp_std. The argument also overrides the standard of a parent project.
standard = '-std=c++23'
add_project_arguments(standard, language: 'cpp')
if not meson.get_compiler('cpp').compiles('#include <version>\nstatic_assert(_GLIBCXX_RELEASE >= 16);', args: standard)
  error('found the compiler @0@ @1@ without the C++ library of GCC 16; '.format(meson.get_compiler('cpp').get_id(),
    meson.get_compiler('cpp').version()) + 'install GCC 16 as docs/operations/install.md describes, and remove the ' +
    'build folder, which keeps its first compiler')
endif

quick = get_option('profile') == 'quick'

# Users build without warnings, which take time and change with each compiler. `tools/test --strict` turns them on.
if get_option('warning_level') != '0'
  add_project_arguments('-Wshadow', '-Wno-missing-field-initializers', '-Wformat-security', language: 'cpp')
endif
if get_option('debug')
  add_project_arguments('-g1', language: 'cpp')  # Stack traces need only the line tables.
endif

# Unity builds include their sources by absolute paths. Without the checkout's path in __FILE__, the programs do not
# reveal that path, and ccache finds the objects of other checkouts.
source_from_build = run_command('realpath', '--relative-to', meson.global_build_root(), meson.project_source_root(), check: true)
add_project_arguments('-fmacro-prefix-map=@0@/@1@/='.format(meson.global_build_root(), source_from_build.stdout().strip()),
  language: 'cpp')

# The libraries are compiled as position-independent code, in which GCC would otherwise inline no function that another
# library could replace.
add_project_arguments('-fno-semantic-interposition', language: 'cpp')

# Nodes compute the same results on every processor. On arm64, char would be unsigned, and a multiplication that is
# fused with an addition would round differently. The last option silences notes about the ABI of older compilers.
if host_machine.cpu_family() != 'x86_64'
  add_project_arguments('-fsigned-char', '-ffp-contract=off', '-Wno-psabi', language: 'cpp')
endif

# The last net under a mistake: a process that reads behind the end of something ends, and tells nobody what lies there.
# This and the rest are 0.8 % of a SET's instructions, and 0.3 % of a GET's.
add_project_arguments('-D_GLIBCXX_ASSERTIONS', language: 'cpp')
if get_option('b_sanitize') == 'none'
  # What Debian hardens its packages with, except for -fstack-protector-strong, which costs 3 % of a write.
  add_project_link_arguments('-Wl,-z,relro,-z,now', language: 'cpp')
  if get_option('optimization') != '0' and not quick
    add_project_arguments('-U_FORTIFY_SOURCE', '-D_FORTIFY_SOURCE=2', language: 'cpp')
  endif
else
  # AddressSanitizer finds what is read between the end of a vector and that of its memory.
  add_project_arguments('-D_GLIBCXX_SANITIZE_VECTOR', language: 'cpp')
endif

if get_option('fuzz')
  # What AddressSanitizer sees as well is a third of the time that clang takes for all of it.
  add_project_arguments('-fsanitize=fuzzer-no-link', '-DATOLL_SLOW_CHECKS',
    '-fno-sanitize=null,alignment,vptr,object-size,function,pointer-overflow', language: 'cpp')
endif

# The build states the oldest version of each library that it has been tested with, or whose interface it needs.
client_libraries = {'cppzmq': '>=4.8', 'libzmq': '>=4.3', 'tomlplusplus': '>=3.3', 'libxxhash': '>=0.8'}
server_libraries = {
  # LMDB 1.0, and its previews from 0.9.90 on, cannot read the files of 0.9.
  'lmdb': ['>=0.9.24', '<0.9.90'],
  'CLI11': '>=2.1', 'boost': '>=1.74', 'fmt': '>=9', 'libcrypto': '>=3', 'libedit': '>=3.1',
  'liblzf': [], 'libsodium': '>=1.0.18', 'libssl': '>=3', 'liburing': '>=2.3', 'libzstd': '>=1.5',
  'libcurl': '>=7.88',
  'lua5.1-c++': '>=5.1.5', 'nlohmann_json': '>=3.11', 'prometheus-cpp-core': '>=1.0', 'spdlog': '>=1.10',
}

# Another project gets the library alone, and a warning of its newer compiler is no error there.
client_only = get_option('client_only') or meson.is_subproject()
if meson.is_subproject()
  add_project_arguments('-Wno-error', language: 'cpp')
endif

# One message names all missing libraries, so that a user installs them in one step.
libraries = {}
missing = []
foreach name, versions : client_only ? client_libraries : client_libraries + server_libraries
  libraries += {name: dependency(name, version: versions, required: false, allow_fallback: true)}
  if not libraries[name].found()
    missing += ' '.join([name] + versions)
  endif
endforeach
# MessagePack consists of headers. Debian 12 has them without a pkg-config file.
msgpack_dep = declare_dependency(compile_args: '-DMSGPACK_NO_BOOST')
if not meson.get_compiler('cpp').has_header('msgpack/pack.hpp')
  missing += 'msgpack-cxx'
endif
if missing.length() > 0
  error('found no usable version of these libraries; install them with their headers:\n  ' + '\n  '.join(missing))
endif
zmq_dep = declare_dependency(dependencies: [libraries['libzmq'], libraries['cppzmq']])
tomlplusplus_dep = libraries['tomlplusplus']
xxhash_dep = libraries['libxxhash']
threads_dep = dependency('threads')

root_inc = include_directories('.')
# Files of one library or program, forty at a time: what is nameless in a file is nameless in its neighbours, too.
# Another project compiles the library once.
batches = get_option('batch') or meson.is_subproject()
batch_options = batches ? ['unity=on', 'unity_size=40'] : []
if batches and meson.get_compiler('cpp').get_id() == 'gcc'
  # GCC collects its own garbage only above 1.7 GiB, which saves compile time and does not change the generated code.
  add_project_arguments('--param=ggc-min-heapsize=1048576', '--param=ggc-min-expand=70', language: 'cpp')
  # These passes take a twelfth of the compile time. They mostly repeat the work of earlier passes, or of the processor.
  if host_machine.cpu_family() == 'x86_64'
    add_project_arguments('-fno-schedule-insns2', '-fno-ipa-icf', '-fno-devirtualize-speculatively', '-fno-gcse',
      '-fno-rerun-cse-after-loop', language: 'cpp')
  endif
endif
# Each batch costs five to fifteen seconds for its headers and templates, so each library of the command is one batch.
# The daemon's batches stay smaller, because their size changes what GCC inlines.
command_batch_options = batches ? ['unity=on', 'unity_size=80'] : []
# What the command does beside the client library takes longer to compile in -O2 than it will ever run.
command_options = command_batch_options + ['optimization=1']

subdir('tools/quick')

if client_only
  subdir('crdt')
  subdir('topology')
  subdir('region/request')
  subdir('client')
  subdir_done()
endif

lmdb_dep = libraries['lmdb']
sodium_dep = libraries['libsodium']
openssl_dep = libraries['libcrypto']
openssl_tls_dep = libraries['libssl']
spdlog_dep = libraries['spdlog']
fmt_dep = libraries['fmt']
json_dep = libraries['nlohmann_json']
cli11_dep = libraries['CLI11']
libedit_dep = libraries['libedit']
zstd_dep = libraries['libzstd']
# The command loads libcurl only when it needs a bucket.
curl_headers_dep = libraries['libcurl'].partial_dependency(compile_args: true, includes: true)
lzf_dep = libraries['liblzf']
uring_dep = libraries['liburing']
lua_dep = libraries['lua5.1-c++']  # its errors are exceptions
boost_dep = libraries['boost']  # headers alone
prometheus_dep = libraries['prometheus-cpp-core']
# The daemon allocates with jemalloc: a write makes and drops some hundred small pieces of memory on each replica, for
# which glibc's malloc takes up to a seventh more processor time a request. jemalloc also returns unused memory to the
# system by itself. Sanitizers bring allocators of their own, and heap profilers (heaptrack, massif) need
# -Djemalloc=disabled.
jemalloc_dep = dependency('', required: false)
if get_option('b_sanitize') == 'none'
  jemalloc_dep = dependency('jemalloc', required: get_option('jemalloc'))
endif

# The static libraries of the layers, lowest first; tests/house checks that includes point the same way.
subdir('crdt')
subdir('topology')
subdir('storage')
subdir('region/request')
subdir('region/services')
subdir('region/rdb')
subdir('wan/core')
subdir('region/core')
subdir('region/resp')
subdir('region/script')
subdir('region/http')
subdir('region/node')
subdir('client')
subdir('wan/io')
subdir('region/io')
subdir('tools')

# The two programs land in the build folder itself: build/atolld and build/atoll.
# Of the copies of an inline function, the linker keeps the first. The most optimized libraries therefore come first.
atolld_exe = executable('atolld',
  link_whole: [region_io_lib, node_config_lib, request_lib, crdt_lib, crdt_with_canaries_lib, topology_lib, services_lib,
               services_with_canaries_lib, resp_lib, resp_with_canaries_lib, rdb_lib, script_lib, http_lib, storage_lib,
               storage_with_canaries_lib, wan_io_lib, node_lib, events_lib, region_core_lib, region_core_with_canaries_lib,
               region_forms_lib, wan_core_lib, wan_forms_lib, diagnosis_lib, atolld_main_lib],
  dependencies: jemalloc_dep,
  install: true)
atoll_exe = executable('atoll',
  link_whole: [client_lib, request_lib, topology_lib, crdt_lib, crdt_with_canaries_lib, rdb_lib, backup_lib, dev_tools_lib,
               commands_lib, joining_lib],
  dependencies: [backup_dep, libedit_dep],
  install: true)

if get_option('fuzz')
  subdir('tests/fuzz')
elif get_option('tests')
  subdir('tests')
  # Simulator and growth laws are programs for people, too: they land beside the others.
  # jemalloc saves a quarter of a simulation's time. atoll-scale does without it, because it measures glibc's heap.
  executable('atoll-sim', atoll_sim_sources, include_directories: root_inc,
    dependencies: [pch['core'], jemalloc_dep, sim_dep, command_line_dep])
  executable('atoll-scale', atoll_scale_sources, include_directories: root_inc, dependencies: [pch['core'], scale_dep, command_line_dep])
  canaries_exe = executable('atoll-sim-canaries', atoll_sim_canaries_sources, include_directories: root_inc,
    dependencies: [pch['core'], jemalloc_dep, crdt_model_dep, storage_lives_dep, sim_dep, command_line_dep],
    link_whole: hunts_lib, cpp_args: '-DATOLL_CANARIES', override_options: batch_options)
  test('canaries: each bug is caught', yielding, args: yield_args + [canaries_exe], suite: ['check', 'canaries'],
    timeout: 900, verbose: true, priority: 95)
endif
