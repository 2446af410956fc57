world_lib = static_library('world', 'world.cc', include_directories: root_inc,
  dependencies: [pch['core'], sim_dep, catch2_dep], override_options: command_options)
world_dep = declare_dependency(link_with: world_lib, dependencies: [sim_dep])

# One program, so that what its files have in common is compiled a few times and not for each of them.
region_tests = {
  'parts of one node': ['inbox', 'move_pace', 'moves', 'node_disk', 'outgoing', 'recent_deltas', 'round_trips', 'site_rules', 'superseded_copies', 'suspicion', 'time_keeper', 'upkeep', 'versions'],
  'cluster in one thread': ['any_request', 'cluster', 'cluster_reports', 'comparisons', 'databases', 'entered_deltas', 'exchanges', 'forms', 'keys', 'large_reads', 'long_keys', 'members', 'read_keys', 'seen_tokens', 'staged_chunks'],
  'maps and siblings in one thread': ['conflict_index', 'expiry', 'journal', 'journalled', 'maps', 'plain_arrivals'],
  'verdicts in one thread': ['conditional_writes', 'key_waits', 'outcomes', 'verdict', 'verdict_codec', 'verdict_logs', 'verdict_takeovers', 'verdicts'],
  'requests on their way': ['forward_window', 'forwarding', 'hot_keys', 'known_coordinators', 'parked_requests', 'unsure_writes'],
  'progress and takeovers in one thread': ['acceptor', 'coordinators', 'disk_watch', 'epochs', 'few_up', 'file_vote', 'fitness', 'half_broken', 'key_unsettled', 'leaving', 'node_streams', 'pending_answers', 'progress', 'progress_order', 'progress_reports', 'reach', 'quorum', 'receipts', 'settling', 'signs_of_life', 'streams_gather', 'streams_room', 'takeover', 'unsettled_watch'],
  'disks that are not the latest': ['disks', 'full_disk', 'outbox_index', 'placement', 'regain', 'scrub', 'update_ages'],
  'sessions between regions in one thread': ['sessions', 'sessions_gone', 'session_waits', 'lost_history', 'making_markers', 'markers'],
  'regions that are gone in one thread': ['horizons', 'silent_regions'],
  'slow links and large records in one thread': ['slow_links', 'large_records'],
  'increments without a name, and order, in one thread': ['increments', 'order', 'order_faults', 'order_room', 'request_ids'],
  'clears in steps in one thread': ['clears'],
  'lists in one thread': ['lists', 'woken_moves'],
  'backups in one thread': ['backup', 'change_pages', 'partial_expiry'],
  'scripts in one thread': ['script_groups', 'scripts'],
  'transactions in one thread': ['each_group', 'large_copies', 'large_keys', 'lone_commands', 'set_moves', 'transaction_keys', 'transaction_limits', 'transaction_sizes', 'transactions'],
  'races in one thread': ['races'],
  'commits across groups in one thread': ['commits'],
}
region_test_files = []
foreach name, files : region_tests
  foreach file : files
    region_test_files += file + '_test.cc'
  endforeach
endforeach
region_cases_lib = static_library('region_cases', region_test_files,
  dependencies: [pch['core_test'], world_dep, resp_dep, diagnosis_dep, catch_optimized_dep], override_options: batch_options)
# The linker keeps the first copy of each template, so the optimized libraries come before the test cases.
region_test = executable('region_test',
  link_whole: [crdt_lib, crdt_with_canaries_lib, request_lib, storage_lib, storage_with_canaries_lib, region_core_lib,
               region_core_with_canaries_lib, wan_core_lib, node_lib, world_lib, region_cases_lib],
  dependencies: [jemalloc_dep, world_dep, resp_dep, diagnosis_dep, catch_optimized_dep])
foreach name, files : region_tests
  tags = []
  foreach file : files
    tags += '[#' + file + '_test]~[large]'
  endforeach
  test(name, region_test, args: only_file + ','.join(tags), suite: ['fast', 'region'], timeout: 300)
endforeach
test('large values in one thread', region_test, args: ['[large]'], suite: ['long'], timeout: 300, is_parallel: false)

health_test = executable('health_test', 'departures_test.cc', 'health_test.cc',
  dependencies: [node_dep, virtual_storage_dep, catch_main_dep], override_options: batch_options)
test('health and departures', health_test, suite: ['fast', 'region'])

protection_test = executable('protection_test', 'protection_test.cc', dependencies: [node_dep, catch_main_dep])
test('protection', protection_test, suite: ['fast', 'region'])
