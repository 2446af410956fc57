# What /v1/openapi.json answers.
openapi_source = custom_target('openapi.cc',
  input: ['embed.py', meson.project_source_root() / 'docs/openapi.json'], output: 'openapi.cc',
  command: [find_program('python3'), '@INPUT0@', '@INPUT1@', '@OUTPUT@'])
# Those that read JSON first, so that one batch has them all.
http_lib = static_library('http',
  'answer.cc', 'collections.cc', 'conflicts.cc', 'encoding.cc', 'exchange.cc', 'expiry.cc', 'hot_keys.cc', 'metrics.cc', 'node_paths.cc', 'values.cc', 'body.cc', 'head.cc',
  'meter.cc', 'names.cc', 'request_reader.cc', 'sites.cc', 'target.cc', openapi_source,
  include_directories: root_inc,
  override_options: batch_options,
  dependencies: [request_dep, json_dep, prometheus_dep, boost_dep])
http_dep = declare_dependency(link_with: http_lib, include_directories: root_inc,
  dependencies: [request_dep, json_dep, prometheus_dep])
