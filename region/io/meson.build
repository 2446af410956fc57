# The file of users and certificates, for nodes and for `atoll access`.
access_rules_lib = static_library('access_rules', 'security/access_rules.cc', 'security/pem.cc', include_directories: root_inc,
  override_options: command_options, dependencies: [request_dep, topology_dep, openssl_dep])
access_rules_dep = declare_dependency(link_with: access_rules_lib, include_directories: root_inc,
  dependencies: [request_dep, topology_dep])
tls_lib = static_library('tls', 'security/certificate.cc', 'security/tls_stream.cc', include_directories: root_inc,
  override_options: batch_options, dependencies: [access_rules_dep, openssl_dep, openssl_tls_dep])
tls_dep = declare_dependency(link_with: tls_lib, dependencies: [access_rules_dep, openssl_dep, openssl_tls_dep])
# A node's settings and its token secret, for nodes and for `atoll kubernetes`.
node_settings_lib = static_library('node_settings', 'config/hmac.cc', 'config/settings.cc', 'config/token_key.cc',
  include_directories: root_inc, override_options: batch_options, dependencies: [request_dep, topology_dep, openssl_dep])
node_settings_dep = declare_dependency(link_with: node_settings_lib, dependencies: [request_dep, topology_dep, openssl_dep])
region_io_lib = static_library('region_io',
  'config/kept_topology.cc',
  'config/memory_limits.cc',
  'config/node_key.cc',
  'daemon.cc',
  'departure.cc',
  'event_loop.cc',
  'log/log_line.cc',
  'log/log_output.cc',
  'log/stderr_log.cc',
  'net/client_socket.cc',
  'net/handshakes.cc',
  'net/listen.cc',
  'net/listener.cc',
  'net/own_address.cc',
  'net/tls_files.cc',
  'net/zmtp_curve.cc',
  'net/zmtp_server.cc',
  'net/zmtp_session.cc',
  'os/disk_room.cc',
  'os/fault_watch.cc',
  'os/file_watch.cc',
  'os/large_pages.cc',
  'os/service_news.cc',
  'os/signals.cc',
  'os/socket_batch.cc',
  'ports/client_server.cc',
  'ports/descriptors.cc',
  'ports/gate.cc',
  'ports/http_connections.cc',
  'ports/http_server.cc',
  'ports/in_flight.cc',
  'ports/process_figures.cc',
  'ports/resp_endings.cc',
  'ports/resp_server.cc',
  'ports/resp_shares.cc',
  'ports/resp_subscribers.cc',
  'ports/resp_tls.cc',
  'ports/resp_users.cc',
  'ring/keepalive.cc',
  'ring/ring_links.cc',
  'ring/ring_session.cc',
  'security/access_file.cc',
  'security/user_allowances.cc',
  include_directories: root_inc,
  override_options: batch_options,
  dependencies: [node_settings_dep, tls_dep, request_dep, resp_dep, script_dep, http_dep, topology_dep, storage_dep, wan_io_dep, uring_dep, openssl_dep, openssl_tls_dep, sodium_dep, zmq_dep, spdlog_dep, fmt_dep, json_dep,
                 threads_dep])
region_io_dep = declare_dependency(link_with: region_io_lib, include_directories: root_inc,
  dependencies: [request_dep, resp_dep, script_dep, http_dep, topology_dep, storage_dep, wan_io_dep, threads_dep])

# The executable is declared in the top-level meson.build, so that it lands at build/atolld.
atolld_sources = files('main.cc')
