# The files that hold canaries, apart: tests/canaries compiles all of these once more, and takes none from here.
storage_with_canaries = files(
  'checkpointer.cc',
  'log/log_format.cc',
  'log/log_recovery.cc',
  'log/log_writer.cc',
)
storage_with_canaries_lib = static_library('storage_with_canaries', storage_with_canaries,
  include_directories: root_inc,
  override_options: batch_options,
  dependencies: [crdt_dep, lmdb_dep, xxhash_dep, threads_dep])
# The `atoll` command links this library without the store.
replace_file_lib = static_library('replace_file', 'files/replace_file.cc', include_directories: root_inc,
  dependencies: crdt_dep)
storage_lib = static_library('storage',
  'disk_store.cc',
  'files/directory.cc',
  'files/posix_files.cc',
  'files/sync_in_pieces.cc',
  'files/worker_thread.cc',
  'files/write_in_place.cc',
  'interface/delta_stream.cc',
  'interface/outbox.cc',
  'interface/packed_entries.cc',
  'log/log_group.cc',
  'log/segment_pool.cc',
  'logged_store.cc',
  'tables/checkpoint_state.cc',
  'tables/lmdb_checkpoint.cc',
  'tables/lmdb_compactor.cc',
  'tables/lmdb_copy.cc',
  'tables/lmdb_cursor.cc',
  'tables/lmdb_file.cc',
  'tables/lmdb_runs.cc',
  'tables/lmdb_table.cc',
  'tables/lmdb_touch.cc',
  'tables/memtable.cc',
  'tables/prefetcher.cc',
  'tables/row_cache.cc',
  'tables/row_format.cc',
  'tables/run_format.cc',
  link_with: replace_file_lib,
  include_directories: root_inc,
  override_options: batch_options,
  dependencies: [crdt_dep, lmdb_dep, xxhash_dep, threads_dep])
storage_dep = declare_dependency(
  link_with: [storage_lib, storage_with_canaries_lib],
  include_directories: root_inc,
  dependencies: [crdt_dep, lmdb_dep, xxhash_dep, threads_dep])
