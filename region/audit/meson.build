# These files hold canaries, so tests/canaries compiles them again.
audit_with_canaries = files(
  'event_set.cc',
  'gossip.cc',
)
event_replica_lib = static_library('event_replica', audit_with_canaries,
  include_directories: root_inc,
  override_options: batch_options,
  dependencies: [request_dep])
audit_lib = static_library('audit',
  'event.cc',
  'revisions.cc',
  'trail.cc',
  include_directories: root_inc,
  override_options: batch_options,
  dependencies: [request_dep, topology_dep])
audit_dep = declare_dependency(link_with: [audit_lib, event_replica_lib], dependencies: [request_dep, topology_dep])
