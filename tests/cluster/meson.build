# Real processes: every test starts a cluster of its own on ports that no other has (ports.py), through `atoll dev`.
# They wait for most of their time, so they run beside each other, and tools/test compiles the other tests meanwhile.
ledger_lib = static_library('ledger', 'ledger.cc', include_directories: root_inc, dependencies: [pch['base'], request_dep])
test('cluster ledger',
  executable('ledger_test', 'ledger_test.cc', link_with: ledger_lib, dependencies: [catch_main_dep, request_dep]),
  suite: ['fast', 'cluster-ledger'])

cluster_load = executable('cluster_load', 'audit.cc', 'cluster_load.cc', 'load.cc', 'load_spec.cc', 'placed.cc',
  link_with: ledger_lib, dependencies: [pch['command'], dev_tools_dep, json_dep],
  override_options: command_options)

python = find_program('/usr/bin/python3', 'python3')  # Debian's, which has Debian's modules
cluster_environment = environment()
cluster_environment.set('ATOLL', atoll_exe.full_path())
cluster_environment.set('CLUSTER_LOAD', cluster_load.full_path())
hiredis_client = executable('hiredis_client', 'hiredis_client.cc', dependencies: [dependency('hiredis')])
cluster_environment.set('HIREDIS_CLIENT', hiredis_client.full_path())
library_reader = executable('library_reader', 'library_reader.cc', dependencies: [client_dep, json_dep, unoptimized_dep])
cluster_environment.set('LIBRARY_READER', library_reader.full_path())
library_conflicts = executable('library_conflicts', 'library_conflicts.cc', dependencies: [client_dep, unoptimized_dep])
cluster_environment.set('LIBRARY_CONFLICTS', library_conflicts.full_path())
# Loaded before the sanitizers' own library, which it must not need.
slow_disk = shared_module('slow_disk', 'slow_disk.cc', override_options: ['b_sanitize=none'])
cluster_environment.set('SLOW_DISK', slow_disk.full_path())
shifted_clock = shared_module('shifted_clock', 'shifted_clock.cc', override_options: ['b_sanitize=none'])
cluster_environment.set('SHIFTED_CLOCK', shifted_clock.full_path())
test('cluster clocks', python, args: [files('clocks_test.py')], env: cluster_environment,
  depends: [atoll_exe, atolld_exe, shifted_clock], suite: 'cluster', timeout: 600)
full_size_environment = cluster_environment
full_size_environment.set('ATOLL_CLUSTER_LONG', '1')
test('cluster disasters', python, args: [files('disasters_test.py')], env: cluster_environment,
  depends: [atoll_exe, atolld_exe, shifted_clock], suite: 'cluster', timeout: 900)
test('cluster disasters, all combinations', python, args: [files('disasters_test.py')], env: full_size_environment,
  depends: [atoll_exe, atolld_exe, shifted_clock], suite: 'long', timeout: 3600)
# The longest tests start first.
priority = 100
foreach name : ['ways_out', 'crossed', 'cut', 'leaving', 'disk_full', 'cleanup', 'region_kill', 'health', 'load_balancer', 'damage', 'members', 'node_kill', 'alerts', 'disk', 'library_session',
                'slow_disk', 'events', 'slowlog', 'races', 'cache_libraries', 'cache_leftovers', 'cache_eviction', 'quiet_reports', 'weak', 'library', 'library_failover', 'guide', 'http', 'http_retries', 'dev', 'session', 'session_failover', 'redis_clients', 'resp', 'conflicts', 'incident', 'overload', 'signed_in', 'encrypted', 'drill',
                'compaction', 'whole_or_absent', 'resp_strange', 'locks', 'expiry', 'outdated_ttl', 'whole_keys', 'by_hand', 'manual', 'databases', 'pause', 'increments', 'link_bytes', 'redis_table', 'users', 'kept_users', 'protection', 'operators', 'following', 'spellings', 'user_limits', 'supervised', 'scripts', 'transactions', 'pipelines', 'resp_bounds']
  test('cluster ' + name.replace('_', ' '), python,
    args: [files(name + '_test.py')],
    env: cluster_environment,
    depends: [atoll_exe, atolld_exe, cluster_load, hiredis_client, library_reader, library_conflicts, slow_disk, atoll_libraries.get_shared_lib(), atoll_libraries.get_static_lib()],
    suite: 'cluster',
    # resp_bounds asks a node for gigabytes, and how others fare beside that: alone, and last, or all would wait for it.
    is_parallel: name != 'resp_bounds',
    priority: name != 'resp_bounds' ? priority : -10,
    timeout: 600)
  priority += -2
endforeach

# These files have cases that only the suite long runs, or runs at their full size (cluster.py: LONG_RUN).
foreach name : ['ways_out', 'crossed', 'leaving', 'members', 'disk_full', 'cleanup', 'cut', 'disk', 'node_kill', 'alerts', 'http', 'redis_clients', 'operators', 'following', 'events', 'slowlog', 'races']
  test('cluster ' + name.replace('_', ' ') + ', full size', python,
    args: [files(name + '_test.py')],
    env: full_size_environment,
    depends: [atoll_exe, atolld_exe, cluster_load, hiredis_client, slow_disk],
    suite: 'long',
    timeout: 600)
endforeach

# The same faults as often as it takes to meet the rare moments.
long_environment = environment()
long_environment.set('ATOLL', atoll_exe.full_path())
long_environment.set('CLUSTER_LOAD', cluster_load.full_path())
long_environment.set('ATOLL_CLUSTER_ROUNDS', '50')
test('cluster region kill, 50 rounds', python,
  args: [files('region_kill_test.py')],
  env: long_environment,
  depends: [atoll_exe, atolld_exe, cluster_load],
  suite: 'long',
  is_parallel: false,
  timeout: 3600)

# These tests first build their releases from the project's history.
foreach release, name : {'0.3.0': 'From03', '0.4.0': 'From04', '0.5.0': 'From05', '0.6.0': 'From06',
                         '0.6.0, stretched': 'StretchedFrom06', '0.6.0, strings': 'StringsFrom06',
                         '0.7.0': 'From07', '0.7.0, stretched': 'StretchedFrom07',
                         '0.7.0, return of a region': 'ReturnFrom07', '0.7.0, repair': 'RepairFrom07'}
  test('cluster upgrade from ' + release, python,
    args: [files('upgrade_test.py'), name],
    env: {'ATOLL': atoll_exe.full_path(), 'CLUSTER_LOAD': cluster_load.full_path(), 'ATOLL_RELEASE_DIR': meson.project_build_root()},
    depends: [atoll_exe, atolld_exe, cluster_load],
    suite: 'long',
    is_parallel: false,
    timeout: 1800)
endforeach

test('cluster upgrade from files to commands', python, args: [files('upgrade_commands_test.py')],
  env: {'ATOLL': atoll_exe.full_path(), 'ATOLL_RELEASE_DIR': meson.project_build_root()},
  depends: [atoll_exe, atolld_exe], suite: 'long', is_parallel: false, timeout: 1800)
name_files = shared_module('name_files', 'name_files.cc', override_options: ['b_sanitize=none'])
test('cluster half-broken nodes', python, args: [files('half_broken_test.py')],
  env: {'ATOLL': atoll_exe.full_path(), 'NAME_FILES': name_files.full_path(), 'ASAN_OPTIONS': 'verify_asan_link_order=0'},
  depends: [atoll_exe, atolld_exe, name_files], suite: 'cluster', timeout: 600)
test('cluster half-broken nodes, with recovery', python, args: [files('half_broken_test.py'), 'SlowNode'],
  env: full_size_environment, depends: [atoll_exe, atolld_exe], suite: 'long', timeout: 600)
test('cluster slow links', python, args: [files('slow_links_test.py')], env: cluster_environment,
  depends: [atoll_exe, atolld_exe], suite: 'long', is_parallel: false, timeout: 600)
test('cluster causes of all alerts', python, args: [files('alert_causes_test.py')], env: cluster_environment,
  depends: [atoll_exe, atolld_exe, shifted_clock], suite: 'long', timeout: 1800)
test('cluster returning node', python, args: [files('returning_node_test.py')], env: cluster_environment,
  depends: [atoll_exe, atolld_exe], suite: 'cluster', timeout: 600)
test('cluster repairs', python, args: [files('repair_test.py')], env: cluster_environment,
  depends: [atoll_exe, atolld_exe], suite: 'cluster', timeout: 900)
test('cluster contexts', python, args: [files('contexts_test.py')], env: cluster_environment,
  depends: [atoll_exe, atolld_exe], suite: 'cluster', timeout: 600)
test('cluster contexts and removals, full size', python, args: [files('contexts_test.py')], env: full_size_environment,
  depends: [atoll_exe, atolld_exe], suite: 'long', timeout: 900)

foreach name, suite : {'Commands': 'cluster', 'Applications': 'long', 'Cuts': 'long'}
  test('cluster sites ' + name, python, args: [files('sites_test.py'), name], env: {'ATOLL': atoll_exe.full_path()},
    depends: [atoll_exe, atolld_exe], suite: suite, timeout: 900)
endforeach

foreach name, suite : {'OneNode': 'cluster', 'Followers': 'long', 'Polls': 'long'}
  test('cluster cold keys ' + name, python, args: [files('cold_keys_test.py'), name], env: cluster_environment,
    depends: [atoll_exe, atolld_exe], suite: suite, timeout: 600)
endforeach
test('cluster cold scans', python, args: [files('cold_scans_test.py')], env: cluster_environment,
  depends: [atoll_exe, atolld_exe], suite: 'long', timeout: 900)
test('cluster shared reads', python, args: [files('shared_reads_test.py')], env: cluster_environment,
  depends: [atoll_exe, atolld_exe], suite: 'cluster', timeout: 600)
test('cluster tool replies', python, args: [files('tool_replies_test.py')], env: cluster_environment,
  depends: [atoll_exe, atolld_exe], suite: 'cluster', timeout: 600)
test('cluster lag figures', python, args: [files('lag_figures_test.py')], env: cluster_environment,
  depends: [atoll_exe, atolld_exe], suite: 'cluster', timeout: 600)
test('cluster lag figures, full size', python, args: [files('lag_figures_test.py'), '--long', 'SlowLink'],
  env: cluster_environment, depends: [atoll_exe, atolld_exe], suite: 'long', timeout: 600)
test('cluster key counts', python, args: [files('key_counts_test.py')], env: cluster_environment,
  depends: [atoll_exe, atolld_exe], suite: 'cluster', timeout: 600)
test('cluster newer commands', python, args: [files('newer_commands_test.py')], env: cluster_environment,
  depends: [atoll_exe, atolld_exe], suite: 'cluster', timeout: 600)
foreach suite, options : {'cluster': [], 'long': ['--long']}
  test('cluster command paths, ' + suite, python, args: [files('command_paths_test.py')] + options,
    env: cluster_environment, depends: [atoll_exe, atolld_exe], suite: suite, timeout: 1200)
endforeach
test('cluster refusals', python, args: [files('refusals_test.py')], env: cluster_environment,
  depends: [atoll_exe, atolld_exe], suite: 'cluster', timeout: 600)
test('cluster order of entries', python, args: [files('entry_order_test.py')], env: cluster_environment,
  depends: [atoll_exe, atolld_exe], suite: 'cluster', timeout: 600)
test('cluster any command', python, args: [files('any_command_test.py')], env: cluster_environment,
  depends: [atoll_exe, atolld_exe], suite: 'cluster', timeout: 600)
test('cluster commands on groups', python, args: [files('group_commands_test.py')], env: cluster_environment,
  depends: [atoll_exe, atolld_exe], suite: 'cluster', timeout: 600)
test('cluster commands on groups, full size', python, args: [files('group_commands_test.py')],
  env: {'ATOLL': atoll_exe.full_path(), 'ATOLL_CLUSTER_LONG': '1'},
  depends: [atoll_exe, atolld_exe], suite: 'long', is_parallel: false, timeout: 1800)

test('cluster long scripts on groups', python, args: [files('group_scripts_test.py')], env: cluster_environment,
  depends: [atoll_exe, atolld_exe], suite: 'cluster', timeout: 600)

test('cluster transfers', python, args: [files('transfers_test.py')], env: cluster_environment,
  depends: [atoll_exe, atolld_exe], suite: 'cluster', timeout: 600)
test('cluster transfers, full size', python, args: [files('transfers_test.py')],
  env: {'ATOLL': atoll_exe.full_path(), 'ATOLL_CLUSTER_LONG': '1'},
  depends: [atoll_exe, atolld_exe], suite: 'long', is_parallel: false, timeout: 1800)

foreach name, script : {'phases': 'commit/phases_test.py', 'totals': 'commit/totals_test.py', 'moved data': 'commit/moved_data_test.py'}
  test('cluster commit ' + name, python, args: [files(script)], env: cluster_environment,
    depends: [atoll_exe, atolld_exe, slow_disk], suite: 'cluster', timeout: 600)
endforeach
test('cluster commit totals, full size', python, args: [files('commit/totals_test.py')], env: full_size_environment,
  depends: [atoll_exe, atolld_exe], suite: 'long', is_parallel: false, timeout: 1800)

test('cluster lists', python, args: [files('lists_test.py')], env: cluster_environment,
  depends: [atoll_exe, atolld_exe], suite: 'cluster', timeout: 600)
test('cluster streams', python, args: [files('streams_test.py')], env: cluster_environment,
  depends: [atoll_exe, atolld_exe], suite: 'cluster', timeout: 600)
test('cluster streams, full size', python, args: [files('streams_test.py')],
  env: {'ATOLL': atoll_exe.full_path(), 'ATOLL_CLUSTER_LONG': '1', 'ATOLL_RELEASE_DIR': meson.project_build_root()},
  depends: [atoll_exe, atolld_exe], suite: 'long', is_parallel: false, timeout: 1800)
test('cluster lists, full size', python, args: [files('lists_test.py')],
  env: {'ATOLL': atoll_exe.full_path(), 'ATOLL_CLUSTER_LONG': '1', 'ATOLL_RELEASE_DIR': meson.project_build_root()},
  depends: [atoll_exe, atolld_exe], suite: 'long', is_parallel: false, timeout: 1800)

test('cluster pieces', python, args: [files('pieces_test.py')], env: cluster_environment,
  depends: [atoll_exe, atolld_exe], suite: 'cluster', timeout: 600)
test('cluster pieces, full size', python, args: [files('pieces_test.py')],
  env: {'ATOLL': atoll_exe.full_path(), 'ATOLL_RELEASE_DIR': meson.project_build_root(), 'ATOLL_CLUSTER_LONG': '1'},
  depends: [atoll_exe, atolld_exe], suite: 'long', timeout: 1800)
test('cluster long strings', python, args: [files('long_strings_test.py')], env: cluster_environment,
  depends: [atoll_exe, atolld_exe], suite: 'cluster', timeout: 600)
test('cluster long strings, full size', python, args: [files('long_strings_test.py')],
  env: {'ATOLL': atoll_exe.full_path(), 'ATOLL_CLUSTER_LONG': '1'},
  depends: [atoll_exe, atolld_exe], suite: 'long', is_parallel: false, timeout: 1800)
foreach name : ['string_merges', 'string_pairs']
  test('cluster ' + name.replace('_', ' '), python, args: [files(name + '_test.py')], env: cluster_environment,
    depends: [atoll_exe, atolld_exe], suite: 'cluster', timeout: 600)
endforeach
test('cluster string pairs, full size', python, args: [files('string_pairs_test.py'), '--long'], env: cluster_environment,
  depends: [atoll_exe, atolld_exe], suite: 'long', timeout: 1800)
test('cluster bits', python, args: [files('bits_test.py')], env: cluster_environment,
  depends: [atoll_exe, atolld_exe], suite: 'cluster', timeout: 600)
test('cluster bits, full size', python, args: [files('bits_test.py')],
  env: {'ATOLL': atoll_exe.full_path(), 'ATOLL_CLUSTER_LONG': '1'},
  depends: [atoll_exe, atolld_exe], suite: 'long', timeout: 1800)

test('cluster merges', python, args: [files('merges_test.py')], env: cluster_environment,
  depends: [atoll_exe, atolld_exe], suite: 'cluster', timeout: 600)
test('cluster field TTLs', python, args: [files('field_ttls_test.py')], env: cluster_environment,
  depends: [atoll_exe, atolld_exe], suite: 'cluster', timeout: 600)
test('cluster field TTLs, with an upgrade', python, args: [files('field_ttls_test.py')],
  env: {'ATOLL': atoll_exe.full_path(), 'ATOLL_CLUSTER_LONG': '1', 'ATOLL_RELEASE_DIR': meson.project_build_root()},
  depends: [atoll_exe, atolld_exe], suite: 'long', is_parallel: false, timeout: 1800)
test('cluster sorted sets', python, args: [files('zsets_test.py')], env: cluster_environment,
  depends: [atoll_exe, atolld_exe], suite: 'cluster', timeout: 600)
# One of these cases builds the last release, as the upgrade test does.
test('cluster sorted sets, full size', python, args: [files('zsets_test.py')],
  env: {'ATOLL': atoll_exe.full_path(), 'ATOLL_CLUSTER_LONG': '1', 'ATOLL_RELEASE_DIR': meson.project_build_root()},
  depends: [atoll_exe, atolld_exe], suite: 'long', is_parallel: false, timeout: 1800)

detour_environment = {'ATOLL': atoll_exe.full_path(), 'ATOLL_RELEASE_DIR': meson.project_build_root()}
test('cluster port', python, args: [files('cluster_port_test.py')], env: cluster_environment,
  depends: [atoll_exe, atolld_exe], suite: 'cluster', timeout: 600)
test('cluster port, absent nodes', python, args: [files('absent_nodes_test.py')], env: cluster_environment,
  depends: [atoll_exe, atolld_exe], suite: 'cluster', timeout: 600)
test('cluster stop within pipelines', python, args: [files('stopped_pipelines_test.py')], env: cluster_environment,
  depends: [atoll_exe, atolld_exe], suite: 'cluster', timeout: 600)
test('cluster port, other placements', python, args: [files('cluster_port_test.py'), '--long', 'WithoutSlots', 'WholeDatabase', 'AfterRestarts'],
  env: cluster_environment, depends: [atoll_exe, atolld_exe], suite: 'long', timeout: 600)
test('cluster kept users, with restarts', python, args: [files('kept_users_test.py'), '--long'],
  env: cluster_environment, depends: [atoll_exe, atolld_exe], suite: ['long'], timeout: 300)
test('cluster pub/sub', python, args: [files('pubsub_test.py')], env: cluster_environment,
  depends: [atoll_exe, atolld_exe], suite: 'cluster', timeout: 600)
foreach name, suite : {'OneNode': 'cluster', 'LostTracking': 'cluster', 'Exact': 'long'}
  test('cluster tracking ' + name, python, args: [files('tracking_test.py'), name], env: cluster_environment,
    depends: [atoll_exe, atolld_exe], suite: suite, is_parallel: suite != 'long', timeout: 600)
endforeach
test('cluster tracking with node-redis', python, args: [files('tracking_node_test.py')], env: cluster_environment,
  depends: [atoll_exe, atolld_exe], suite: 'long', is_parallel: false, timeout: 900)
test('cluster keyspace notifications', python, args: [files('notifications_test.py')], env: cluster_environment,
  depends: [atoll_exe, atolld_exe], suite: 'cluster', timeout: 600)
foreach name : ['pubsub_faults', 'pubsub_programs']
  test('cluster ' + name.replace('_', ' '), python, args: [files(name + '_test.py')], env: detour_environment,
    depends: [atoll_exe, atolld_exe], suite: 'long', timeout: 1800)
endforeach

test('cluster detour', python, args: [files('detour_test.py'), 'Detour'], env: detour_environment,
  depends: [atoll_exe, atolld_exe], suite: 'cluster', timeout: 600)
test('cluster detours, hard cases', python, args: [files('detour_test.py'), 'HardDetours'], env: detour_environment,
  depends: [atoll_exe, atolld_exe], suite: 'long', is_parallel: false, timeout: 1800)

foreach name, suite : {'Waits': 'cluster', 'SlowRegions': 'cluster', 'FullNodes': 'long', 'DestroyedRegions': 'long'}
  test('cluster wait ' + name, python,
    args: [files('wait_test.py'), name] + (suite == 'long' ? ['--long'] : []),
    env: {'ATOLL': atoll_exe.full_path()},
    depends: [atoll_exe, atolld_exe],
    suite: suite,
    timeout: 1200)
endforeach
foreach name, suite : {'Operators': 'cluster', 'Disasters': 'long', 'UnderLoad': 'long'}
  test('cluster regions ' + name, python,
    args: [files('regions_test.py'), name],
    env: {'ATOLL': atoll_exe.full_path(), 'CLUSTER_LOAD': cluster_load.full_path(),
          'LIBRARY_READER': library_reader.full_path(), 'ATOLL_RELEASE_DIR': meson.project_build_root()},
    depends: [atoll_exe, atolld_exe, cluster_load, library_reader],
    suite: suite,
    is_parallel: name != 'UnderLoad',
    timeout: 1800)
endforeach

foreach name : ['Stewards', 'Operators']
  test('cluster healing ' + name, python, args: [files('healing_test.py'), name], env: cluster_environment,
    depends: [atoll_exe, atolld_exe, cluster_load], suite: 'cluster', timeout: 600)
endforeach
# One of these cases builds the last release, as the upgrade test does.
test('cluster healing, all cases at full size', python, args: [files('healing_test.py')],
  env: {'ATOLL': atoll_exe.full_path(), 'CLUSTER_LOAD': cluster_load.full_path(), 'ATOLL_CLUSTER_LONG': '1',
        'ATOLL_RELEASE_DIR': meson.project_build_root()},
  depends: [atoll_exe, atolld_exe, cluster_load], suite: 'long', is_parallel: false, timeout: 1800)

test('cluster link bytes, beside the last release', python, args: [files('link_bytes_test.py'), '-k', 'last_release'],
  env: {'ATOLL': atoll_exe.full_path(), 'CLUSTER_LOAD': cluster_load.full_path(), 'ATOLL_CLUSTER_LONG': '1',
        'ATOLL_RELEASE_DIR': meson.project_build_root()},
  depends: [atoll_exe, atolld_exe], suite: 'long', is_parallel: false, timeout: 1800)

# This test builds the last release, as the upgrade test does.
test('cluster folding', python, args: [files('folding_test.py')],
  env: {'ATOLL': atoll_exe.full_path(), 'CLUSTER_LOAD': cluster_load.full_path(), 'ATOLL_RELEASE_DIR': meson.project_build_root()},
  depends: [atoll_exe, atolld_exe], suite: 'long', is_parallel: false, timeout: 1800)

# This test compares CPU times with those of release 0.6, which it builds.
test('cluster pipelines against 0.6', python, args: [files('pipelines_long_test.py')],
  env: {'ATOLL': atoll_exe.full_path(), 'ATOLL_RELEASE_DIR': meson.project_build_root()},
  depends: [atoll_exe, atolld_exe], suite: 'long', is_parallel: false, timeout: 1800)

# The referee kills nodes for a minute. The others install libraries from the npm registry.
foreach name : ['referee', 'expiry_node', 'locks_node', 'locks_cut', 'transactions_long', 'transactions_node']
  test('cluster ' + name.replace('_', ' '), python,
    args: [files(name + '_test.py')],
    env: long_environment,
    depends: [atoll_exe, atolld_exe],
    suite: 'long',
    timeout: 600)
endforeach

foreach suite, options : {'cluster': [], 'long': ['--long']}
  test('cluster command rules, ' + suite, python, args: [files('command_rules_test.py')] + options,
    env: cluster_environment, depends: [atoll_exe, atolld_exe], suite: suite, timeout: 600)
endforeach
test('cluster default database', python, args: [files('default_database_test.py')], env: cluster_environment,
  depends: [atoll_exe, atolld_exe], suite: 'cluster', timeout: 600)
foreach suite, options : {'cluster': [], 'long': ['--long']}
  test('cluster sentinel, ' + suite, python, args: [files('sentinel_test.py')] + options, env: cluster_environment,
    depends: [atoll_exe, atolld_exe], suite: suite, is_parallel: suite != 'long', timeout: 900)
endforeach
test('cluster applications, snippets of the manual', python, args: [files('applications_test.py'), 'Manual'], suite: 'cluster')
test('cluster applications', python, args: [files('applications_test.py'), '--long'], env: {'ATOLL': atoll_exe.full_path()},
  depends: [atoll_exe, atolld_exe], suite: 'long', is_parallel: false, timeout: 1800)

test('cluster queue programs', python, args: [files('queue_programs_test.py')], env: {'ATOLL': atoll_exe.full_path()},
  depends: [atoll_exe, atolld_exe], suite: 'long', timeout: 900)
test('cluster group programs', python, args: [files('group_programs_test.py')], env: {'ATOLL': atoll_exe.full_path()},
  depends: [atoll_exe, atolld_exe], suite: 'long', timeout: 1800)

foreach name : ['site_queues', 'site_libraries']
  test('cluster ' + name.replace('_', ' '), python, args: [files(name + '_test.py')], env: {'ATOLL': atoll_exe.full_path()},
    depends: [atoll_exe, atolld_exe], suite: 'long', timeout: 1800)
endforeach

foreach name : ['LostQuorum', 'Failovers']
  test('cluster outages ' + name, python, args: [files('outages_test.py'), name], env: {'ATOLL': atoll_exe.full_path()},
    depends: [atoll_exe, atolld_exe], suite: 'long', is_parallel: false, timeout: 900)
endforeach

foreach cases, suite : {'Readers': 'cluster', '--long': 'long'}
  test('cluster changes, suite ' + suite, python, args: [files('changes_test.py'), cases], env: {'ATOLL': atoll_exe.full_path()},
    depends: [atoll_exe, atolld_exe], suite: suite, timeout: 600)
endforeach
test('cluster database settings', python, args: [files('database_settings_test.py'), 'Settings'],
  env: {'ATOLL': atoll_exe.full_path()},
  depends: [atoll_exe, atolld_exe], suite: 'cluster', timeout: 300)
test('cluster database settings upgrade', python, args: [files('database_settings_test.py'), 'Upgrade'],
  env: {'ATOLL': atoll_exe.full_path(), 'ATOLL_RELEASE_DIR': meson.project_build_root()},
  depends: [atoll_exe, atolld_exe], suite: 'long', is_parallel: false, timeout: 1800)
test('cluster change index', python, args: files('change_index_test.py'),
  env: {'ATOLL': atoll_exe.full_path(), 'ATOLL_RELEASE_DIR': meson.project_build_root()},
  depends: [atoll_exe, atolld_exe], suite: 'long', is_parallel: false, timeout: 1800)

test('cluster watch', python, args: [files('watch_test.py')], env: {'ATOLL': atoll_exe.full_path()},
  depends: [atoll_exe, atolld_exe], suite: 'cluster', timeout: 300)

library_ordered = executable('library_ordered', 'library_ordered.cc', dependencies: [client_dep, unoptimized_dep])
library_calls = executable('library_calls', 'library_calls.cc', dependencies: [client_dep, unoptimized_dep])
foreach name, suite : {'Calls': 'cluster', 'Shop': 'cluster', 'OlderNodes': 'long'}
  test('cluster library calls ' + name, python, args: [files('library_calls_test.py'), name],
    env: {'ATOLL': atoll_exe.full_path(), 'LIBRARY_CALLS': library_calls.full_path(),
          'ATOLL_RELEASE_DIR': meson.project_build_root()},
    depends: [atoll_exe, atolld_exe, library_calls, atoll_libraries.get_shared_lib(), atoll_libraries.get_static_lib()],
    suite: suite, timeout: 1800)
endforeach
# The class Upgrade builds the last release, as the upgrade test does.
foreach name, suite : {'Doors': 'cluster', 'Crossed': 'long', 'Upgrade': 'long'}
  test('cluster ordered types ' + name, python, args: [files('ordered_types_test.py'), name],
    env: {'ATOLL': atoll_exe.full_path(), 'LIBRARY_ORDERED': library_ordered.full_path(),
          'ATOLL_RELEASE_DIR': meson.project_build_root()},
    depends: [atoll_exe, atolld_exe, library_ordered], suite: suite, is_parallel: name != 'Upgrade', timeout: 1800)
endforeach

foreach name, suite : {'Commands': 'cluster', 'Crossed': 'long', 'Upgrade': 'long'}
  test('cluster long names ' + name, python, args: [files('long_names_test.py'), name],
    env: {'ATOLL': atoll_exe.full_path(), 'ATOLL_RELEASE_DIR': meson.project_build_root()},
    depends: [atoll_exe, atolld_exe], suite: suite, is_parallel: name != 'Upgrade', timeout: 1800)
endforeach

foreach name : ['Files', 'Servers', 'Manual']
  test('cluster import ' + name, python, args: [files('import_test.py'), name], env: {'ATOLL': atoll_exe.full_path()},
    depends: [atoll_exe, atolld_exe], suite: 'cluster', timeout: 600)
endforeach
test('cluster export', python, args: [files('export_test.py')], env: {'ATOLL': atoll_exe.full_path()},
  depends: [atoll_exe, atolld_exe], suite: 'cluster', timeout: 600)
test('cluster export faults', python, args: [files('export_test.py')],
  env: {'ATOLL': atoll_exe.full_path(), 'ATOLL_RELEASE_DIR': meson.project_build_root(), 'ATOLL_CLUSTER_LONG': '1'},
  depends: [atoll_exe, atolld_exe], suite: 'long', timeout: 1800)
test('cluster mirror', python, args: [files('mirror_test.py')], env: {'ATOLL': atoll_exe.full_path()},
  depends: [atoll_exe, atolld_exe], suite: 'cluster', timeout: 600)
foreach name : ['FromRedis', 'ToRedis', 'BetweenClusters']
  test('cluster mirror ' + name, python, args: [files('mirror_test.py'), name, '--long'], env: {'ATOLL': atoll_exe.full_path()},
    depends: [atoll_exe, atolld_exe], suite: 'long', timeout: 1800)
endforeach
test('cluster large copies', python, args: [files('large_copies_test.py')], env: {'ATOLL': atoll_exe.full_path()},
  depends: [atoll_exe, atolld_exe], suite: 'long', is_parallel: false, timeout: 7200)
test('cluster concurrent copies', python, args: [files('concurrent_copies_test.py')], env: {'ATOLL': atoll_exe.full_path()},
  depends: [atoll_exe, atolld_exe], suite: 'long', is_parallel: false, timeout: 1800)
test('cluster dump', python, args: [files('dump_test.py')], env: {'ATOLL': atoll_exe.full_path()},
  depends: [atoll_exe, atolld_exe], suite: 'cluster', timeout: 600)
test('cluster import safety', python, args: [files('import_safety_test.py')], env: {'ATOLL': atoll_exe.full_path()},
  depends: [atoll_exe, atolld_exe], suite: 'cluster', timeout: 600)
test('cluster import failovers', python, args: [files('import_failovers_test.py')], env: {'ATOLL': atoll_exe.full_path()},
  depends: [atoll_exe, atolld_exe], suite: 'long', timeout: 1800)
# This test installs Redis and Valkey from conda-forge.
test('cluster import faults', python, args: [files('import_faults_test.py')],
  env: {'ATOLL': atoll_exe.full_path(), 'ATOLL_RELEASE_DIR': meson.project_build_root()},
  depends: [atoll_exe, atolld_exe], suite: 'long', timeout: 1800)

backup_environment = {'ATOLL': atoll_exe.full_path(), 'CLUSTER_LOAD': cluster_load.full_path(),
                      'ATOLL_RELEASE_DIR': meson.project_build_root()}
test('cluster backup', python, args: [files('backup_test.py'), '-k', 'bring_everything_back'],
  env: backup_environment, depends: [atoll_exe, atolld_exe], suite: 'cluster', timeout: 600)
# The class Releases builds both releases, as the upgrade test does.
foreach name, suite : {'NewClusters': 'cluster', 'Folds': 'long', 'Releases': 'long'}
  test('cluster placement ' + name, python, args: [files('placement_test.py'), name], env: backup_environment,
    depends: [atoll_exe, atolld_exe], suite: suite, is_parallel: suite != 'long', timeout: 1800)
endforeach
test('cluster restore', python, args: [files('restore_test.py'), 'Restores'],
  env: backup_environment, depends: [atoll_exe, atolld_exe], suite: 'cluster', timeout: 600)
foreach name : ['selections', 'two_clusters']
  test('cluster ' + name.replace('_', ' '), python, args: [files(name + '_test.py')],
    env: backup_environment, depends: [atoll_exe, atolld_exe], suite: 'cluster', timeout: 600)
endforeach
test('cluster restore into a rebuilt cluster', python, args: [files('restore_test.py'), 'Rebuilt'],
  env: backup_environment, depends: [atoll_exe, atolld_exe], suite: 'long', timeout: 600)
test('cluster exact backup', python, args: [files('exact_backup_test.py')],
  env: backup_environment, depends: [atoll_exe, atolld_exe], suite: 'cluster', timeout: 600)
test('cluster exact backup, full size', python, args: [files('exact_backup_test.py')],
  env: backup_environment + {'ATOLL_CLUSTER_LONG': '1'}, depends: [atoll_exe, atolld_exe], suite: 'long', timeout: 3600)
foreach name, suite : {'Chains': 'cluster', 'Continuous': 'long'}
  test('cluster encrypted backup ' + name, python, args: [files('encrypted_backup_test.py'), name],
    env: backup_environment, depends: [atoll_exe, atolld_exe], suite: suite, timeout: 300)
endforeach
foreach name, suite : {'Verbs': 'cluster', 'OutdatedFiles': 'cluster', 'Faults': 'long'}
  test('cluster access command ' + name, python, args: [files('access_command_test.py'), name],
    env: backup_environment, depends: [atoll_exe, atolld_exe], suite: suite, timeout: 300)
endforeach
foreach name, suite : {'PointInTime': 'cluster', 'Faults': 'long'}
  test('cluster continuous backup ' + name, python, args: [files('continuous_backup_test.py'), name],
    env: backup_environment, depends: [atoll_exe, atolld_exe], suite: suite, timeout: 900)
endforeach
# The class Release builds versions 0.5 and 0.6, as the upgrade test does.
foreach name, suite : {'Page': 'cluster', 'Merges': 'cluster', 'Copies': 'cluster',
                       'Folders': 'long', 'Namesakes': 'long', 'Release': 'long'}
  test('cluster recovery ' + name, python, args: [files('recovery_test.py'), name], env: backup_environment,
    depends: [atoll_exe, atolld_exe], suite: suite, is_parallel: name != 'Release', timeout: 1800)
endforeach
test('cluster own backup', python, args: [files('cluster_backup_test.py')], env: backup_environment,
  depends: [atoll_exe, atolld_exe], suite: 'cluster', timeout: 900)
test('cluster own backup, all cases', python, args: [files('cluster_backup_test.py'), '--long'],
  env: backup_environment, depends: [atoll_exe, atolld_exe], suite: 'long', timeout: 1800)
test('cluster bucket', python, args: [files('bucket_test.py')], env: backup_environment,
  depends: [atoll_exe, atolld_exe], suite: 'cluster', timeout: 900)
test('cluster bucket, all cases', python, args: [files('bucket_test.py'), '--long'], env: backup_environment,
  depends: [atoll_exe, atolld_exe], suite: 'long', timeout: 1800)
foreach name : ['backup_caches', 'backup_room', 'bucket_rules', 'bucket_traffic', 'retention']
  test('cluster ' + name.replace('_', ' '), python, args: [files(name + '_test.py')],
    env: backup_environment + {'SHIFTED_CLOCK': shifted_clock.full_path()},
    depends: [atoll_exe, atolld_exe, shifted_clock], suite: 'cluster', timeout: 600)
endforeach
test('cluster snapshots', python, args: [files('commit/snapshot_test.py'), 'Snapshots'],
  env: backup_environment + {'SHIFTED_CLOCK': shifted_clock.full_path()},
  depends: [atoll_exe, atolld_exe, shifted_clock], suite: 'cluster', timeout: 600)
# The class Release builds version 0.7, as the upgrade test does.
test('cluster snapshots, all cases', python, args: [files('commit/snapshot_test.py'), '--long'],
  env: backup_environment + {'SHIFTED_CLOCK': shifted_clock.full_path()},
  depends: [atoll_exe, atolld_exe, shifted_clock], suite: 'long', is_parallel: false, timeout: 1800)
foreach name : ['bucket_lease', 'bucket_credentials']
  test('cluster ' + name.replace('_', ' '), python, args: [files(name + '_test.py')], env: backup_environment,
    depends: [atoll_exe, atolld_exe], suite: 'cluster', timeout: 600)
endforeach
test('cluster bucket lease, all cases', python, args: [files('bucket_lease_test.py'), '--long'],
  env: backup_environment, depends: [atoll_exe, atolld_exe], suite: 'long', timeout: 900)
# The last of these builds the last release, as the upgrade test does.
foreach name : ['backup', 'backup_faults', 'backup_upgrade']
  test('cluster ' + name.replace('_', ' ') + ', all cases', python,
    args: [files(name + '_test.py')],
    env: backup_environment,
    depends: [atoll_exe, atolld_exe, cluster_load],
    suite: 'long',
    is_parallel: name != 'backup_upgrade',
    timeout: 1800)
endforeach
foreach name, suite : {'ThreeSites': 'cluster', 'TwoSites': 'long'}
  test('cluster stretched setup ' + name, python, args: [files('stretched_setup_test.py'), name],
    env: {'ATOLL': atoll_exe.full_path()}, depends: [atoll_exe, atolld_exe], suite: suite, timeout: 900)
endforeach
foreach name, suite : {'Cases': 'cluster', 'FullSize': 'long'}
  test('cluster large removals ' + name, python, args: [files('large_removals_test.py'), name],
    env: {'ATOLL': atoll_exe.full_path()}, depends: [atoll_exe, atolld_exe], suite: suite, is_parallel: suite != 'long', timeout: 900)
endforeach
foreach name, suite : {'Joins': 'cluster', 'Faults': 'long'}
  test('cluster join ' + name, python, args: [files('join_test.py'), name], env: {'ATOLL': atoll_exe.full_path()},
    depends: [atoll_exe, atolld_exe], suite: suite, is_parallel: suite != 'long', timeout: 1800)
endforeach
test('cluster deployment', python, args: [files('deployment_test.py')], env: {'ATOLL': atoll_exe.full_path()},
  depends: [atoll_exe, atolld_exe], suite: 'cluster', timeout: 600)
test('cluster deployment, with a fourth region', python, args: [files('deployment_test.py'), '--long'],
  env: {'ATOLL': atoll_exe.full_path()}, depends: [atoll_exe, atolld_exe], suite: 'long', is_parallel: false, timeout: 1800)
