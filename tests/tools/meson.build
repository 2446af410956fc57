# The parts of the `atoll` command that need no running cluster; tests/cluster has the rest.
tools_tests = executable('tools_test',
  'access_text_test.cc',
  'backup_test.cc',
  'convergence_test.cc',
  'credential_test.cc',
  'dev_files_test.cc',
  'dev_layout_test.cc',
  'drill_plan_test.cc',
  'drill_report_test.cc',
  'encrypted_backup_test.cc',
  'import_test.cc',
  'package_index_test.cc',
  'point_in_time_test.cc',
  'process_test.cc',
  'redis_users_test.cc',
  'removal_test.cc',
  'saved_number_test.cc',
  'topology_needs_test.cc',
  'topology_remarks_test.cc',
  dependencies: [backup_dep, catch_main_dep, dev_tools_dep], override_options: batch_options)
test('tools alerts', python3, args: [files('alerts_test.py')], suite: ['fast', 'tools'])
test('tools', tools_tests, suite: ['fast', 'tools'])
test('tools access', python3, args: [files('access_command_test.py'), atoll_exe], suite: ['fast', 'tools'])
test('tools backup', python3, args: [files('backup_files_test.py'), atoll_exe], suite: ['fast', 'tools'])
test('tools node', python3, args: [files('node_command_test.py'), atoll_exe], suite: ['fast', 'tools'])
# Debian's Python has the module yaml.
test('tools generated references', find_program('/usr/bin/python3', 'python3'),
  depends: [atoll_exe, atolld_exe], suite: ['check', 'tools'], timeout: 120,
  args: [files('../../tools/manual/references.py'), '--check', meson.project_build_root()])
test('tools generators', find_program('/usr/bin/python3', 'python3'), suite: ['check', 'tools'], timeout: 120,
  args: [files('generated_test.py')])
test('tools reference', python3, depends: [atoll_exe, atolld_exe], suite: ['fast', 'tools'],
  args: [files('reference_test.py'), meson.project_source_root(), meson.project_build_root()])
