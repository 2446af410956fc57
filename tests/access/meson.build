test('rights, by the tables of commands, paths and operations',
  executable('access_test', 'access_test.cc', 'allowance_test.cc', 'backup_setting_test.cc', 'join_test.cc',
    'tables_test.cc', 'user_replica_test.cc',
    dependencies: [catch_main_dep, node_dep, virtual_storage_dep, resp_dep, http_dep, region_io_dep],
    override_options: batch_options),
  suite: ['fast', 'region'],
  timeout: 120)
