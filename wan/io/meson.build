wan_io_lib = static_library('wan_io',
  'compression.cc', 'counted_message.cc', 'curve_keys.cc', 'link_shaper.cc', 'peer_link.cc', 'shared_ends.cc', 'socket_options.cc', 'transport.cc',
  'zap_handler.cc', 'zstd_stream.cc',
  include_directories: root_inc,
  override_options: batch_options, dependencies: [pch['base'], topology_dep, zmq_dep, zstd_dep, threads_dep])
wan_io_dep = declare_dependency(link_with: wan_io_lib, include_directories: root_inc,
  dependencies: [topology_dep, zmq_dep, zstd_dep, threads_dep])
