node_lib = static_library('node',
  'detour_port.cc',
  'engine.cc',
  'healing_report.cc',
  'health.cc',
  'region_report.cc',
  'report.cc',
  'suspicions.cc',
  'wan_port.cc',
  include_directories: root_inc,
  override_options: batch_options,
  dependencies: [region_core_dep, region_progress_dep, wan_core_dep, json_dep])
node_dep = declare_dependency(link_with: node_lib, include_directories: root_inc,
  dependencies: [region_core_dep, region_progress_dep, wan_core_dep])
