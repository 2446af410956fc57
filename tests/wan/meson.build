transport_rig_lib = static_library('transport_rig', 'free_port.cc', 'transport_rig.cc', include_directories: root_inc,
  dependencies: [wan_io_dep, catch2_dep, unoptimized_dep], override_options: batch_options)
transport_rig_dep = declare_dependency(link_with: transport_rig_lib, dependencies: wan_io_dep)
transport_test = executable('transport_test', 'backlog_test.cc', 'compression_test.cc', 'name_server.cc', 'link_shaper_test.cc', 'slow_transport_test.cc', 'transport_test.cc',
  dependencies: [transport_rig_dep, wan_core_dep, catch_main_dep], override_options: batch_options)
test('transport', transport_test, suite: ['fast', 'wan'], timeout: 120, priority: 1)
test('reach', executable('reach_test', 'reach_test.cc', dependencies: [wan_core_dep, catch_main_dep]), suite: ['fast', 'wan'])
test('streams', executable('streams_test', 'streams_test.cc', 'two_regions.cc', dependencies: [wan_core_dep, catch_main_dep]),
  suite: ['fast', 'wan'])
