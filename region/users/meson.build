# These hold canaries: tests/canaries compiles all of them once more, and takes none from here.
users_with_canaries = files(
  'user_replica.cc',
  'user_set.cc',
)
user_replica_lib = static_library('user_replica', users_with_canaries,
  include_directories: root_inc,
  override_options: batch_options,
  dependencies: [request_dep, topology_dep])
users_lib = static_library('users',
  'acl_rules.cc',
  'acl_users.cc',
  'user_facts.cc',
  'user_requests.cc',
  include_directories: root_inc,
  override_options: batch_options,
  dependencies: [request_dep, topology_dep])
users_dep = declare_dependency(link_with: [user_replica_lib, users_lib], include_directories: root_inc,
  dependencies: [request_dep, topology_dep])
