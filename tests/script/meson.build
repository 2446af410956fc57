test('script',
  executable('script_test', 'draft_test.cc', 'fiber_test.cc', 'libraries_test.cc', 'meter_test.cc', 'sandbox_test.cc',
    dependencies: [pch['base'], catch_optimized_dep, script_dep, region_core_dep, lua_headers_dep], override_options: batch_options),
  suite: ['fast', 'script'], timeout: 120)

executable('script_bench', 'script_bench.cc', dependencies: [script_dep, region_core_dep, jemalloc_dep])
