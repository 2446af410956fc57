diagnosis_lib = static_library('diagnosis',
  'access_remarks.cc',
  'diagnosis.cc',
  'differing.cc',
  'key_content.cc',
  'remarks.cc',
  'suspected.cc',
  'unreached.cc',
  'unserved.cc',
  include_directories: root_inc,
  override_options: command_options,
  dependencies: [json_dep, topology_dep])
diagnosis_dep = declare_dependency(link_with: diagnosis_lib, include_directories: root_inc,
  dependencies: [json_dep, topology_dep])
