test('resp',
  executable('resp_test', 'caching_test.cc', 'connection_test.cc', 'databases_test.cc', 'hang_up_test.cc', 'info_test.cc', 'limits_test.cc', 'lone_command_test.cc', 'open_read_test.cc', 'order_test.cc', 'parser_test.cc', 'postponed_reads_test.cc', 'pubsub_test.cc', 'redirects_test.cc', 'scan_test.cc', 'tracer_test.cc', 'transaction_test.cc', 'walk_test.cc', 'ways_test.cc',
    dependencies: [pch['base'], catch_optimized_dep, resp_dep], override_options: batch_options),
  suite: ['fast', 'resp'], timeout: 120, workdir: meson.project_source_root())
