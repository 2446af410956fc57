audit_lib = static_library('audit',
  'event.cc',
  'event_set.cc',
  'gossip.cc',
  'revisions.cc',
  'trail.cc',
  include_directories: root_inc,
  override_options: batch_options,
  dependencies: [request_dep, topology_dep])
audit_dep = declare_dependency(link_with: audit_lib, dependencies: [request_dep, topology_dep])
