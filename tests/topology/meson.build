# The tests read docs/examples, so they run in the source folder.
topology_tests = executable('topology_tests',
  'change_test.cc', 'databases_test.cc', 'durations_test.cc', 'format_test.cc', 'out_test.cc', 'parse_test.cc', 'refused_test.cc', 'region_placement_test.cc', 'region_steps_test.cc', 'reverts_test.cc', 'revision_test.cc', 'resolver_test.cc', 'ring_test.cc', 'sites_test.cc', 'slots_test.cc', 'stray_loopback_test.cc',
  dependencies: [catch_main_dep, crdt_dep, topology_dep, threads_dep],
  override_options: batch_options,
)
test('topology', topology_tests, suite: ['fast', 'topology'], workdir: meson.project_source_root())
test('topology command', python3,
  args: [files('command_test.py'), atoll_exe], suite: ['fast', 'topology'], workdir: meson.project_source_root())
