# The daemon's store over a disk in memory, for the simulator and other tests.
virtual_storage_lib = static_library('virtual_storage', 'virtual_disk.cc', 'virtual_store.cc', dependencies: [pch['base'], storage_dep],
  override_options: batch_options)
virtual_storage_dep = declare_dependency(link_with: virtual_storage_lib, dependencies: storage_dep)

# Without Catch2: tests/canaries runs them too.
storage_lives_lib = static_library('storage_lives', 'batches.cc', 'lives.cc', dependencies: [pch['base'], storage_dep],
  override_options: batch_options)
storage_lives_dep = declare_dependency(link_with: storage_lives_lib, dependencies: virtual_storage_dep)

storage_test = executable('storage_test',
  'caller_syncs_test.cc',
  'compaction_test.cc',
  'contract_test.cc',
  'crash_test.cc',
  'delta_stream_test.cc',
  'directory_test.cc',
  'disk_runs_test.cc',
  'disk_store_test.cc',
  'disk_fixture.cc',
  'lmdb_damage_test.cc',
  'lmdb_large_test.cc',
  'lmdb_version_test.cc',
  'log_budget_test.cc',
  'log_damage_test.cc',
  'log_group_test.cc',
  'log_known_test.cc',
  'memtable_test.cc',
  'outbox_test.cc',
  'prefetcher_test.cc',
  'replace_file_test.cc',
  'runs_test.cc',
  'scan_prefetcher_test.cc',
  'side_trees_test.cc',
  'store_harness.cc',
  'virtual_crash_test.cc',
  'virtual_store_test.cc',
  include_directories: root_inc,
  dependencies: [pch['base'], storage_lives_dep, storage_dep, lmdb_dep, catch_optimized_dep],
  override_options: batch_options)
test('storage', storage_test, args: ['~[crash]~[sides]'], suite: ['fast', 'storage'], timeout: 120, priority: 69)
test('storage side trees', storage_test, args: ['[sides]~[crash]~[large]'], suite: ['storage'], timeout: 300, priority: 69)
test('storage crashes', storage_test, args: ['[crash]'], suite: ['fast', 'storage'], timeout: 180, priority: 81)
test('storage large', storage_test, args: ['[.large]'], suite: ['long'], timeout: 1800, is_parallel: false)
