sim_lib = static_library('sim',
  'absence_runs.cc',
  'backup_story.cc',
  'calm.cc',
  'checkers/g1_durable.cc',
  'checkers/g2_available.cc',
  'checkers/g3_convergent.cc',
  'checkers/g4_exactly_once.cc',
  'checkers/g4_nothing_lost.cc',
  'checkers/g5_causality.cc',
  'checkers/g6_no_resurrection.cc',
  'checkers/g7_counters.cc',
  'checkers/g7_linearizable.cc',
  'checkers/g8_sessions.cc',
  'checkers/g12_unique_dots.cc',
  'checkers/absences.cc',
  'checkers/g4_expiry.cc',
  'checkers/deadlines.cc',
  'checkers/expiry.cc',
  'checkers/groups.cc',
  'checkers/lists.cc',
  'checkers/rejected.cc',
  'checkers/script_effects.cc',
  'checkers/scripts.cc',
  'checkers/transactions.cc',
  'checkers/sorted_sets.cc',
  'checkers/stamps.cc',
  'checkers/turns.cc',
  'checkers/verdicts.cc',
  'claim.cc',
  'clock_jumps.cc',
  'clock_operator.cc',
  'cleanup_runs.cc',
  'clock_runs.cc',
  'commit_runs.cc',
  'copy_runs.cc',
  'disk_share_runs.cc',
  'lane_runs.cc',
  'node_stream_runs.cc',
  'session_runs.cc',
  'arrival_runs.cc',
  'overload_runs.cc',
  'expiry_runs.cc',
  'notification_runs.cc',
  'backup_setting_runs.cc',
  'user_runs.cc',
  'cache_story.cc',
  'user_story.cc',
  'backlog_runs.cc',
  'dated_load.cc',
  'delay_runs.cc',
  'delta_facts.cc',
  'detour_runs.cc',
  'driver.cc',
  'facts.cc',
  'failover_runs.cc',
  'return_runs.cc',
  'health_runs.cc',
  'checkers/health.cc',
  'faults.cc',
  'faults_clones.cc',
  'faults_half_broken.cc',
  'faults_links.cc',
  'faults_power.cc',
  'faults_regions.cc',
  'faults_rings.cc',
  'feature_pairs.cc',
  'feed_copy.cc',
  'feed_load.cc',
  'feed_story.cc',
  'fence_oracle.cc',
  'fence_runs.cc',
  'fence_story.cc',
  'frame_probe.cc',
  'extent_history.cc',
  'extent_random.cc',
  'extent_story.cc',
  'gone_load.cc',
  'group_load.cc',
  'group_runs.cc',
  'fold_runs.cc',
  'disaster_runs.cc',
  'healing_runs.cc',
  'history.cc',
  'move_runs.cc',
  'join_story.cc',
  'judge.cc',
  'list_load.cc',
  'network.cc',
  'network_lanes.cc',
  'observed_store.cc',
  'paced_runs.cc',
  'pipeline_runs.cc',
  'plan.cc',
  'planted.cc',
  'probes.cc',
  'pubsub/mesh.cc',
  'pubsub/run.cc',
  'receipt_runs.cc',
  'checked_write_runs.cc',
  'redis_client.cc',
  'report.cc',
  'ring_runs.cc',
  'run.cc',
  'scenario.cc',
  'schedule_runs.cc',
  'script_load.cc',
  'transaction_load.cc',
  'shared_read_runs.cc',
  'shrink.cc',
  'slot_runs.cc',
  'stream_story.cc',
  'swarm.cc',
  'sync_runs.cc',
  'repair_runs.cc',
  'wait_runs.cc',
  'weak_runs.cc',
  'world.cc',
  'world_files.cc',
  'world_links.cc',
  'world_requests.cc',
  'world_stewards.cc',
  'zset_load.cc',
  'zset_reads.cc',
  'trail_runs.cc',
  'site_load.cc',
  'site_runs.cc',
  'count_runs.cc',
  'checkers/starvation.cc',
  'commit/redis_batch.cc',
  'commit/serial_order.cc',
  'commit/story.cc',
  'commit/cut_reader.cc',
  'commit/cut_runs.cc',
  'commit/forwarded_runs.cc',
  'commit/moved_data_runs.cc',
  'commit/rival_runs.cc',
  'commit/runs.cc',
  include_directories: root_inc,
  override_options: batch_options,
  dependencies: [pch['core'], services_dep, node_dep, node_config_dep, script_dep, storage_dep, topology_dep, json_dep, xxhash_dep, zmq_dep])
sim_dep = declare_dependency(link_with: sim_lib, dependencies: [services_dep, node_dep, script_dep, virtual_storage_dep, json_dep])

atoll_sim_sources = files('main.cc')

scale_lib = static_library('scale',
  'scale/growth.cc',
  'scale/measure.cc',
  'scale/plot.cc',
  'scale/render.cc',
  'scale/traffic.cc',
  include_directories: root_inc,
  override_options: batch_options,
  dependencies: [pch['core'], sim_dep, json_dep])
scale_dep = declare_dependency(link_with: scale_lib, dependencies: [sim_dep])

atoll_scale_sources = files('scale/main.cc')

# One program, so that what its files have in common is compiled once and not for each of them.
sim_test = executable('sim_test', 'backlogs_test.cc', 'backup_test.cc', 'checkers_test.cc', 'deadlines_test.cc', 'detours_test.cc', 'extents_test.cc', 'facts_test.cc', 'failovers_test.cc', 'folding_test.cc', 'groups_test.cc', 'healing_test.cc', 'late_writes_test.cc', 'latency_test.cc', 'lists_test.cc', 'long_test.cc', 'replicas_test.cc', 'saved_strings_test.cc', 'scenario_test.cc',
  'scripts_test.cc', 'seeds_test.cc', 'starvation_test.cc', 'transactions_test.cc', 'turns_test.cc', 'weak_quorums_test.cc', 'scale/scale_test.cc', dependencies: [pch['core'], scale_dep, catch_optimized_dep], override_options: batch_options,
  cpp_args: '-DATOLL_SOURCE_DIR="@0@"'.format(meson.project_source_root()))
test('simulator: checkers, latency and scenarios', sim_test,
  args: only_file + '[#checkers_test],[#deadlines_test],[#facts_test],[#late_writes_test],[#latency_test],[#scenario_test],[#scripts_test],[#starvation_test],[#transactions_test],[#turns_test]', suite: ['check', 'fast', 'sim'],
  timeout: 120)
test('simulator: backlogs', sim_test, args: only_file + '[#backlogs_test]~[backlog-seeds]', suite: ['sim'], timeout: 120)
test('simulator: backlogs, more seeds', sim_test, args: '[backlog-seeds]', suite: ['long'], timeout: 900)
test('simulator: detours', sim_test, args: only_file + '[#detours_test]~[detour-seeds]', suite: ['sim'], timeout: 120)
test('simulator: detours, more seeds', sim_test, args: '[detour-seeds]', suite: ['long'], timeout: 600)
test('simulator: failovers', sim_test, args: only_file + '[#failovers_test]~[failover-seeds]', suite: ['sim'], timeout: 180)
test('simulator: failovers, more seeds', sim_test, args: '[failover-seeds]', suite: ['long'], timeout: 900)
test('simulator: healing', sim_test, args: only_file + '[#healing_test]~[healing-seeds]', suite: ['sim'], timeout: 120)
test('simulator: healing, more seeds', sim_test, args: '[healing-seeds]', suite: ['long'], timeout: 900)
test('simulator: groups', sim_test, args: only_file + '[#groups_test]', suite: ['sim'], timeout: 120)
test('simulator: extents', sim_test, args: only_file + '[#extents_test]~[extent-seeds]', suite: ['sim'], timeout: 120)
test('simulator: extents, more seeds', sim_test, args: '[extent-seeds]', suite: ['long'], timeout: 900)
test('simulator: saved strings', sim_test, args: only_file + '[#saved_strings_test]', suite: ['sim'], timeout: 120)
test('simulator: lists', sim_test, args: only_file + '[#lists_test]', suite: ['sim'], timeout: 120)
test('simulator: backups', sim_test, args: only_file + '[#backup_test]~[many-backups]', suite: ['sim'], timeout: 120)
test('simulator: backups, more seeds', sim_test, args: '[many-backups]', suite: ['long'], timeout: 900)
test('simulator: commits and ring changes', sim_test, args: only_file + '[#replicas_test]', suite: ['sim'], timeout: 120)
test('simulator: fixed seeds', sim_test, args: only_file + '[fixed-seeds]', suite: ['sim'], timeout: 300, priority: 90)
test('simulator: seeds', sim_test, args: only_file + '[#seeds_test]~[all-pairs]~[fixed-seeds]', suite: ['sim'], timeout: 600, priority: 1)
test('simulator: all pairs of features', sim_test, args: '[all-pairs]', suite: ['long'], timeout: 1800)
test('simulator: folding', sim_test, args: only_file + '[#folding_test]', suite: ['sim'], timeout: 120)
test('simulator: weak quorums', sim_test, args: only_file + '[#weak_quorums_test]~[weak-seeds]', suite: ['sim'], timeout: 120)
test('simulator: weak quorums, more seeds', sim_test, args: '[weak-seeds]', suite: ['long'], timeout: 600)
absences_test = executable('absences_test', 'absences_test.cc', dependencies: [sim_dep, catch_main_dep])
test('simulator: absences', absences_test, suite: ['sim'], timeout: 120)
pubsub_test = executable('pubsub_test', 'pubsub/broker_test.cc', dependencies: [sim_dep, catch_main_dep])
test('simulator: pub/sub', pubsub_test, suite: ['sim'], timeout: 120)
test('simulator: pub/sub, more seeds', pubsub_test, args: '[pubsub-seeds]', suite: ['long'], timeout: 600)
test('simulator: growth', sim_test, args: only_file + '[#scale_test]', suite: ['sim'], timeout: 300)
test('simulator: six hours', yielding, args: yield_args + [sim_test, '[six-hours]'], suite: ['check', 'sim'], timeout: 900,
  priority: 85)
test('simulator: one day', sim_test, args: '[one-day]', suite: ['long'], timeout: 900)
