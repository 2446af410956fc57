# These hold canaries: tests/canaries compiles all of them once more, and takes none from here.
pubsub_with_canaries = files(
  'broker.cc',
  'link.cc',
)
broker_lib = static_library('broker', pubsub_with_canaries,
  include_directories: root_inc,
  override_options: batch_options,
  dependencies: [request_dep])
pubsub_lib = static_library('pubsub',
  'change_log.cc',
  'directory.cc',
  'key_events.cc',
  'peer_messages.cc',
  'script_messages.cc',
  'subscriptions.cc',
  include_directories: root_inc,
  override_options: batch_options,
  dependencies: [request_dep])
pubsub_dep = declare_dependency(link_with: pubsub_lib, include_directories: root_inc, dependencies: [request_dep])
broker_dep = declare_dependency(link_with: broker_lib, dependencies: [pubsub_dep])
