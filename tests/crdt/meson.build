rapidcheck_dep = meson.get_compiler('cpp').find_library('rapidcheck')

# Histories of replicas against an oracle; tests/canaries runs them too.
crdt_model_lib = static_library('crdt_model', 'key_fence_history.cc', 'list_history.cc', 'oracle.cc', 'random_history.cc', 'stream_history.cc',
  'stream_stories.cc', 'merge_history.cc', 'world.cc',
  dependencies: [pch['base'], crdt_dep], cpp_args: '-DATOLL_SLOW_CHECKS', override_options: batch_options)
crdt_model_dep = declare_dependency(link_with: crdt_model_lib, dependencies: crdt_dep)

# One program, so that what they all include is compiled once a batch; each file is a test of its own.
crdt_tests = ['anchors', 'backup', 'codec', 'conflicts', 'containers', 'counts', 'databases', 'decimal', 'difference', 'dot_set', 'exchange', 'exhaustive', 'fences', 'field_ttls', 'floors', 'golden', 'hazards', 'hlc', 'journal', 'key_counts', 'key_fences', 'laws', 'leaf_check', 'list', 'lives', 'long_names', 'map', 'model',
  'merges', 'new_life', 'plain', 'plain_items', 'removed_rows', 'replica', 'restore', 'sections', 'sparse', 'stream', 'sweep', 'timers', 'wire', 'zset']
crdt_test_sources = []
foreach name : crdt_tests
  crdt_test_sources += name + '_test.cc'
endforeach
crdt_test = executable('crdt_test', crdt_test_sources,
  dependencies: [pch['base'], jemalloc_dep, crdt_model_dep, crdt_dep, catch_optimized_dep, rapidcheck_dep],
  cpp_args: ['-DATOLL_SLOW_CHECKS',
             '-DATOLL_GOLDEN_DIR="' + meson.current_source_dir() / 'golden' + '"'],
  override_options: batch_options)
foreach name : crdt_tests
  test('crdt ' + name, crdt_test, args: only_file + ['[#@0@_test]~[full-scopes]'.format(name)],
    env: name == 'laws' ? ['RC_PARAMS=max_success=1000'] : [],
    timeout: 300,
    suite: ['fast', 'crdt'])
endforeach
test('crdt exhaustive, full scopes', crdt_test, args: '[full-scopes]', suite: 'long', timeout: 600)
