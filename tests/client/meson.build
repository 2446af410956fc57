client_test = executable('client_test',
  'client_test.cc', 'core_faults_test.cc', 'core_links_test.cc', 'core_receipts_test.cc', 'core_regions_test.cc', 'core_replicas_test.cc',
  'core_sessions_test.cc', 'core_test.cc',
  'histogram_test.cc', 'learned_topology_test.cc', 'links_test.cc', 'ranking_test.cc', 'request_codec_test.cc', 'session_test.cc',
  '../wan/name_server.cc',
  dependencies: [pch['base'], client_dep, request_dep, zmq_dep, catch_optimized_dep],
  cpp_args: ['-DATOLL_SLOW_CHECKS'],
  override_options: batch_options)
foreach name, files : {
  'request_codec': '[#request_codec_test]',
  'core': '[#core_test],[#learned_topology_test],[#core_faults_test],[#core_links_test],[#core_receipts_test],[#core_regions_test],[#core_replicas_test],[#core_sessions_test]',
  'ranking': '[#ranking_test]',
  'histogram': '[#histogram_test]',
  'library': '[#client_test],[#links_test]',
  'session': '[#session_test]',
}
  test('client ' + name, client_test, args: only_file + [files], suite: ['fast', 'client'], timeout: 120)
endforeach

toy_cluster = executable('client_toy_cluster', 'toy_cluster.cc',
  dependencies: [request_dep, topology_dep, zmq_dep, json_dep, threads_dep, unoptimized_dep])
test('client commands', import('python').find_installation('python3'),
  args: [files('commands_test.py'), atoll_exe, toy_cluster], suite: ['fast', 'client'], timeout: 120)
test('client shell', import('python').find_installation('python3'),
  args: [files('shell_test.py'), atoll_exe, toy_cluster], suite: ['fast', 'client'], timeout: 120)
test('client installed library', yielding,
  args: yield_args + [import('python').find_installation('python3').full_path(), files('installed_test.py'), meson.project_build_root(), meson.project_source_root() / 'client/examples', toy_cluster],
  depends: [atoll_exe, atolld_exe] + [atoll_libraries.get_shared_lib(), atoll_libraries.get_static_lib()],
  suite: ['client'], timeout: 300, priority: 75)
from_git = [files('from_git_test.py'), meson.project_source_root(), toy_cluster]
test('client from a git URL', yielding,
  args: yield_args + [import('python').find_installation('python3').full_path()] + from_git,
  suite: ['check', 'client'], timeout: 1200, priority: 89)
test('client from a git URL, by CMake and installed', import('python').find_installation('python3'),
  args: from_git + ['--long'], suite: ['long'], timeout: 1800)
