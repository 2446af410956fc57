# The parser alone, because the library that holds it has the whole daemon.
zmtp_parser_dep = declare_dependency(dependencies: [sodium_dep, zmq_dep],
  sources: files('../../region/io/net/zmtp_curve.cc', '../../region/io/net/zmtp_session.cc', '../../wan/io/curve_keys.cc'))

# Targets for libFuzzer, which only clang has: tests/fuzz/run builds them in a folder of their own (-Dfuzz=true). Here
# they read the inputs that are kept.
fuzz_targets = {
  'commands': [resp_dep],
  'resp': [resp_dep],
  'messages': [request_dep, region_forms_dep, wan_forms_dep, crdt_dep],
  'http': [http_dep, json_dep],
  'rdb': [rdb_dep],
  'lua': [script_dep],
  'users': [node_config_dep],
  'certificate': [node_config_dep],
  'zmtp': [zmtp_parser_dep],
  'backup': [backup_dep],
  'cursors': [backup_dep],
  'credentials': [backup_dep],
  'join': [dev_tools_dep],
}

foreach name, deps : fuzz_targets
  if get_option('fuzz')
    executable('fuzz_' + name, name + '_fuzz.cc', include_directories: root_inc, dependencies: deps,
      link_args: '-fsanitize=fuzzer')
  else
    test('fuzz: kept inputs of ' + name,
      executable('fuzz_' + name + '_replay', name + '_fuzz.cc', 'replay.cc', include_directories: root_inc,
        dependencies: deps + [unoptimized_dep], override_options: batch_options),
      args: meson.current_source_dir() / 'corpus' / name, suite: ['fast', 'fuzz'])
  endif
endforeach

# Building the targets with clang and the sanitizers takes minutes, so the search for new inputs is a long test.
if not get_option('fuzz') and get_option('b_sanitize') == 'none'
  test('fuzz: new inputs, a minute each', files('run'), suite: ['long'], timeout: 3600, is_parallel: false)
endif
