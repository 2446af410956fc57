# What the readers of the change feed share. changes.cc belongs to region/request's library.
feed_lib = static_library('feed',
  'events.cc',
  'partition_reader.cc',
  'piece_json.cc',
  include_directories: root_inc,
  override_options: batch_options,
  dependencies: [request_dep])
feed_dep = declare_dependency(link_with: feed_lib, dependencies: request_dep)
