# The messages between clients and nodes, which the client library shares.
request_lib = static_library('request',
  'allowance.cc',
  'file_vote.cc',
  'health.cc',
  'hot_report.cc',
  'node_report.cc',
  'overload.cc',
  'request_access.cc',
  'request_backup.cc',
  'request_codec.cc',
  'request_conflict.cc',
  'request_resolve.cc',
  'request_revision.cc',
  'request_settlement.cc',
  'request_token.cc',
  'value_condition.cc',
  'write_checks.cc',
  '../services/feed/changes.cc',
  '../services/feed/partition_reader.cc',
  include_directories: root_inc,
  override_options: batch_options,
  dependencies: [pch['base'], crdt_dep])
# These hold canaries: tests/canaries compiles all of them once more, and takes none from here.
request_with_canaries = files(
  'region_progress.cc',
)
request_dep = declare_dependency(link_with: request_lib, include_directories: root_inc, dependencies: [crdt_dep])
