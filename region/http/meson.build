# What /v1/openapi.json and /console answer. embed.py lists the console's files in the depfile.
embedded_source = custom_target('embedded.cc',
  input: ['embed.py', meson.project_source_root() / 'docs/openapi.json', 'console/page.html'],
  output: 'embedded.cc', depfile: 'embedded.d',
  command: [find_program('python3'), '@INPUT0@', '@INPUT1@', '@INPUT2@', '@OUTPUT@', '@DEPFILE@'])
# A library of its own, so that a change of the page compiles nothing else.
embedded_lib = static_library('embedded', embedded_source, include_directories: root_inc)
# Those that read JSON first, so that one batch has them all.
http_lib = static_library('http',
  'answer.cc', 'collections.cc', 'conflicts.cc', 'encoding.cc', 'exchange.cc', 'expiry.cc', 'hot_keys.cc', 'metrics.cc', 'node_paths.cc', 'values.cc', 'body.cc', 'head.cc',
  'meter.cc', 'names.cc', 'request_reader.cc', 'sites.cc', 'target.cc',
  'cluster.cc', 'console.cc', 'gathered.cc', 'inspect.cc', 'keys.cc',
  link_with: embedded_lib,
  include_directories: root_inc,
  override_options: batch_options,
  dependencies: [request_dep, json_dep, prometheus_dep, boost_dep, diagnosis_dep])
http_dep = declare_dependency(link_with: http_lib, include_directories: root_inc,
  dependencies: [request_dep, json_dep, prometheus_dep, diagnosis_dep])
