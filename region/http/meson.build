# What /v1/openapi.json and /console answer. embed.py lists the console's files in the depfile.
embedded_source = custom_target('embedded.cc',
  input: ['embed.py', meson.project_source_root() / 'docs/openapi.json', 'console/page.html'],
  output: 'embedded.cc', depfile: 'embedded.d',
  command: [find_program('python3'), '@INPUT0@', '@INPUT1@', '@INPUT2@', '@OUTPUT@', '@DEPFILE@'])
# A library of its own, so that a change of the page compiles nothing else.
embedded_lib = static_library('embedded', embedded_source, include_directories: root_inc)
# Those that read JSON first, so that one batch has them all.
http_lib = static_library('http',
  'answer.cc',
  'paths/collections.cc',
  'paths/conflicts.cc',
  'protocol/encoding.cc',
  'protocol/exchange.cc',
  'paths/expiry.cc',
  'paths/hot_keys.cc',
  'metrics.cc',
  'paths/node_paths.cc',
  'paths/values.cc',
  'protocol/body.cc',
  'protocol/head.cc',
  'meter.cc',
  'protocol/names.cc',
  'protocol/request_reader.cc',
  'protocol/sites.cc',
  'protocol/target.cc',
  'paths/cluster.cc',
  'paths/console.cc',
  'paths/gathered.cc',
  'paths/inspect.cc',
  'paths/keys.cc',
  link_with: embedded_lib,
  include_directories: root_inc,
  override_options: batch_options,
  dependencies: [request_dep, json_dep, prometheus_dep, boost_dep, diagnosis_dep])
http_dep = declare_dependency(link_with: http_lib, include_directories: root_inc,
  dependencies: [request_dep, json_dep, prometheus_dep, diagnosis_dep])
