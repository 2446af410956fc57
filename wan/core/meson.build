wan_forms_lib = static_library('wan_forms', 'message_codec.cc', include_directories: root_inc, dependencies: [pch['base'], crdt_dep])
wan_forms_dep = declare_dependency(link_with: wan_forms_lib, include_directories: root_inc, dependencies: crdt_dep)
# These hold canaries: tests/canaries compiles all of them once more, and takes none from here.
wan_core_with_canaries = files(
  'acknowledgement_copies.cc',
  'awaited_updates.cc',
  'backlog_survey.cc',
  'backlog_syncs.cc',
  'blocked_streams.cc',
  'confirmations.cc',
  'departed_regions.cc',
  'detours.cc',
  'inbound_links.cc',
  'older_peers.cc',
  'outbound_link.cc',
  'paced_streams.cc',
  'reach.cc',
  'session_markers.cc',
  'silent_regions.cc',
  'stream_lag.cc',
  'stream_order.cc',
  'streams.cc',
)
wan_core_lib = static_library('wan_core', wan_core_with_canaries,
  include_directories: root_inc,
  override_options: batch_options,
  dependencies: [pch['core'], crdt_dep, storage_dep, wan_forms_dep])
wan_core_dep = declare_dependency(link_with: wan_core_lib, include_directories: root_inc,
  dependencies: [crdt_dep, storage_dep, wan_forms_dep])
