# Each prints figures and their ratio to a reference in the same run: meson test --benchmark.
benchmark('echo', executable('echo_bench', 'echo_bench.cc',
  dependencies: [client_dep, request_dep, zmq_dep, command_line_dep, threads_dep]))
executable('storage_bench', 'storage_bench.cc',
  include_directories: root_inc,
  dependencies: [storage_dep, lmdb_dep, command_line_dep, json_dep])
benchmark('merge', executable('merge_bench', 'merge_bench.cc',
  include_directories: root_inc,
  dependencies: [storage_dep, command_line_dep]), timeout: 300)
benchmark('crdt', executable('crdt_bench', 'crdt_bench.cc',
  include_directories: root_inc,
  dependencies: [crdt_dep, command_line_dep, json_dep, msgpack_dep]))
request_bench = executable('request_bench', 'request_bench.cc',
  include_directories: root_inc,
  dependencies: [sim_dep, command_line_dep])
benchmark('request', request_bench)
# Sanitizers and checked libraries allocate in other places.
if get_option('b_sanitize') == 'none'
  test('allocations of a request', request_bench, args: ['--allocations', files('allocations.txt')],
    suite: ['fast', 'region'], timeout: 60)
endif
benchmark('visible', executable('visible_bench', 'visible_bench.cc',
  include_directories: root_inc,
  dependencies: [sim_dep, command_line_dep]))
executable('returned_bench', 'returned_bench.cc',
  include_directories: root_inc,
  dependencies: [sim_dep, command_line_dep])
executable('hedge_bench', 'hedge_bench.cc',
  include_directories: root_inc,
  dependencies: [client_dep, command_line_dep])
executable('library_bench', 'library_bench.cc',
  include_directories: root_inc,
  dependencies: [client_dep, command_line_dep, dependency('hiredis')])
executable('availability_load', 'availability_load.cc',
  include_directories: root_inc,
  dependencies: [client_dep, command_line_dep])
executable('region_failover_load', 'region_failover_load.cc',
  include_directories: root_inc,
  dependencies: [client_dep, command_line_dep])
executable('overload_load', 'overload_load.cc', include_directories: root_inc, dependencies: command_line_dep)
executable('recovery_bench', 'recovery_bench.cc',
  include_directories: root_inc,
  dependencies: [node_dep, lmdb_dep, command_line_dep, json_dep])
executable('sync_bench', 'sync_bench.cc',
  include_directories: root_inc,
  dependencies: [storage_dep, command_line_dep, json_dep])
