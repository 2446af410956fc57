slow_lib = static_library('slow',
  'entry.cc',
  'slow_log.cc',
  'timeline.cc',
  'tracer.cc',
  include_directories: root_inc,
  override_options: batch_options,
  dependencies: [request_dep])
slow_dep = declare_dependency(link_with: slow_lib, include_directories: root_inc, dependencies: [request_dep])
