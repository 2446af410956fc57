# The daemon around an engine without a protocol, so that the shell's own behaviour can be seen: what it refuses, how
# it stops, what it does when the engine cannot go on.
fake_engine_lib = static_library('fake_engine', 'fake_engine.cc', include_directories: root_inc,
  dependencies: unoptimized_dep)
# One program, so that what its files have in common is compiled once and not for each of them.
region_io_test = executable('region_io_test', 'child_process.cc', 'client_server_test.cc', 'client_socket_test.cc',
  'departure_test.cc', 'descriptors_test.cc', 'farewell_test.cc', 'fault_watch_test.cc', 'gate_test.cc', 'http_server_test.cc', 'keepalive_test.cc', 'kept_topology_test.cc', 'log_line_test.cc',
  'renewal_test.cc', 'resp_server_test.cc', 'ring_links_test.cc', 'ring_session_test.cc', 'settings_test.cc', 'socket_batch_test.cc', 'tls_test.cc', 'token_test.cc', 'zmtp_test.cc', '../../tools/atoll/base/new_certificate.cc',
  dependencies: [region_io_dep, transport_rig_dep, openssl_tls_dep, catch_main_dep], link_with: fake_engine_lib,
  override_options: batch_options)
foreach name, tags : {
  'client port': '[#client_server_test],[#zmtp_test]',
  'client socket': '[#client_socket_test]',
  'departure': '[#departure_test],[#farewell_test]',
  'fault watch': '[#fault_watch_test]',
  'file descriptors': '[#descriptors_test]',
  'gate': '[#gate_test]',
  'http port': '[#http_server_test]',
  'kept topology': '[#kept_topology_test]',
  'log line': '[#log_line_test]',
  'renewal of certificates and users': '[#renewal_test]',
  'resp port': '[#resp_server_test]',
  'ring': '[#keepalive_test],[#ring_links_test],[#ring_session_test]',
  'settings': '[#settings_test]',
  'sockets': '[#socket_batch_test]',
  'tls': '[#tls_test]',
  'token': '[#token_test]',
}
  test(name, region_io_test, args: only_file + tags, suite: ['fast', 'region'], timeout: 120, workdir: meson.project_source_root(),
    is_parallel: name != 'ring')  # One thread serves both ends of a link, which times out if that thread is starved.
endforeach

shell_exe = executable('atolld_shell', objects: atolld_main_lib.extract_all_objects(recursive: false),
  dependencies: [region_io_dep], link_with: fake_engine_lib)
daemon_rig_lib = static_library('daemon_rig', 'child_process.cc', 'daemon_rig.cc', include_directories: root_inc,
  dependencies: [transport_rig_dep, topology_dep, catch2_dep, unoptimized_dep], override_options: batch_options)
daemon_rig_dep = declare_dependency(link_with: daemon_rig_lib, dependencies: [transport_rig_dep, topology_dep])
shell_test = executable('shell_test', 'shell_test.cc', link_with: build_info_lib,
  dependencies: [daemon_rig_dep, request_dep, json_dep, catch_main_dep])
daemon_refusals_test = executable('daemon_refusals_test', 'daemon_refusals_test.cc',
  dependencies: [daemon_rig_dep, catch_main_dep])
foreach name, program : {'daemon shell': shell_test, 'daemon shell refusals': daemon_refusals_test}
  test(name, program, suite: ['fast', 'region'], env: ['ATOLLD=' + shell_exe.full_path()], depends: shell_exe,
       timeout: 120, priority: 1)
endforeach
test('atolld refusals', daemon_refusals_test, args: '[cluster]', suite: ['fast', 'cluster'],
     env: ['ATOLLD=' + atolld_exe.full_path()], depends: atolld_exe, timeout: 120)
