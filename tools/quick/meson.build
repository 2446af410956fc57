# The quick profile trades the speed of the programs for the speed of the build. Most of a build's time goes into the
# same templates, which every batch instantiates and then optimizes. Precompiled headers instantiate them once, and
# little inlining leaves little to optimize.
#
# A target names at most one entry of `pch` among its dependencies. The entry also sets the target's optimization level,
# which must be that of the header. In the optimized profile, the entries are empty.
base_headers = [
  'algorithm', 'atomic', 'bitset', 'charconv', 'chrono', 'cmath', 'coroutine', 'deque', 'filesystem', 'fstream',
  'functional', 'iostream', 'list', 'map', 'mutex', 'numeric', 'set', 'sstream', 'thread', 'unordered_map',
  'crdt/base/printable.h', 'crdt/base/prng.h', 'crdt/deltas/conflict.h', 'crdt/deltas/piece.h', 'crdt/encoding/fields.h',
  'region/request/known_scripts.h', 'region/request/refusals.h', 'region/request/request_access.h',
  'region/request/request_codec.h', 'region/request/request_list.h', 'region/request/request_own_keys.h',
  'region/request/request_script.h', 'region/request/request_tracking.h', 'region/services/pubsub/subscriptions.h',
  'topology/revision.h', 'topology/ring.h', 'topology/slot_map.h',
]
core_headers = [
  'crdt/base/printable.h', 'crdt/causality/restrict.h', 'crdt/replica/expiry.h', 'crdt/rows/field_ttls.h',
  'crdt/types/registers/register.h', 'region/core/operations/checked_write.h', 'region/core/operations/reads.h',
  'region/core/repair/folding.h', 'region/core/repair/hints.h', 'region/core/repair/memory.h',
  'region/core/routing/router.h', 'region/core/routing/script_lookups.h', 'region/core/routing/slot_owners.h',
  'region/core/routing/waiters.h', 'region/core/state/key_observer.h', 'region/core/state/preload.h',
  'region/core/upkeep.h', 'region/core/versions.h',
]
command_headers = [
  'condition_variable', 'filesystem', 'future', 'iostream', 'nlohmann/json.hpp', 'semaphore', 'thread',
  'crdt/base/human_bytes.h', 'region/io/os/descriptor.h', 'region/request/refusals.h', 'region/request/request_access.h',
  'region/request/request_transaction.h', 'tools/atoll/base/new_secret.h', 'tools/atoll/base/times.h',
  'tools/atoll/topology/topology_apply.h', 'topology/format.h', 'topology/ring.h', 'topology/sites.h',
  'topology/wording.h',
]
# A target's own macros do not reach a precompiled header, so no list may include crdt/base/canary.h.
precompiled = {
  'base': [base_headers, '-O1'],
  'core': [core_headers, '-O1'],
  'command': [command_headers, '-O0'],
  'test': [base_headers, '-O0'],
  'core_test': [core_headers, '-O0'],
}

pch = {}
if not quick
  foreach name, unused : precompiled
    pch += {name: declare_dependency()}
  endforeach
  subdir_done()
endif

clang = meson.get_compiler('cpp')
if clang.get_id() != 'clang' or get_option('b_sanitize') != 'none'
  error('the quick profile needs Clang without sanitizers; set CXX=clang++-22, or leave out -Dprofile=quick')
endif
# LLVM's own options are no stable interface, so they are probed.
add_project_arguments('-O1', clang.get_supported_arguments(
  '-mllvm=-inline-threshold=25', '-mllvm=-inlinehint-threshold=50', '-mllvm=-fast-isel'), language: 'cpp')
meson.add_install_script('sh', '-c', 'printf "%s\\n" "" "$@" >&2', 'sh',
  'WARNING: the installed files have the quick profile, which is too slow for measurements and production.',
  'To replace them, run `tools/build --optimized`, and then `meson install -C build`.')

foreach name, entry : precompiled
  shared_args = [entry[1], '-fPIC', '-pthread']
  # Objects depend on the generated source, so Ninja must know that this command writes it.
  header = custom_target(name + '.pch', input: 'precompile.py', output: [name + '.pch', name + '.h'], depfile: name + '.d',
    # The version makes Ninja compile the header again after an upgrade of Clang.
    command: [find_program('python3'), '@INPUT@', '@OUTPUT0@', ','.join(entry[0]), clang.cmd_array(), shared_args,
              get_option('cpp_args'), standard, '-I' + source_from_build.stdout().strip(),
              '-D_GLIBCXX_ASSERTIONS', '-D_FILE_OFFSET_BITS=64', '-DATOLL_CLANG=' + clang.version()])
  pch += {name: declare_dependency(sources: header[0],
    compile_args: shared_args + ['-include-pch', 'tools/quick' / name + '.pch'])}
endforeach
