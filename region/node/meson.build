# These hold canaries: tests/canaries compiles all of them once more, and takes none from here.
events_with_canaries = files(
  'events/due_keys.cc',
  'events/notifier.cc',
)
events_lib = static_library('events', events_with_canaries,
  include_directories: root_inc,
  override_options: batch_options,
  dependencies: [region_core_dep, services_dep])
node_lib = static_library('node',
  'admission.cc',
  'audit_port.cc',
  'broker_port.cc',
  'console_report.cc',
  'copy_waits.cc',
  'cuts.cc',
  'detour_port.cc',
  'engine.cc',
  'events/event_handover.cc',
  'events/event_setting.cc',
  'events/key_change.cc',
  'health.cc',
  'key_scan.cc',
  'region_report.cc',
  'report.cc',
  'status_sections.cc',
  'users_port.cc',
  'wan_port.cc',
  include_directories: root_inc,
  override_options: batch_options,
  dependencies: [services_dep, region_core_dep, wan_core_dep, json_dep])
node_dep = declare_dependency(link_with: [node_lib, events_lib], include_directories: root_inc,
  dependencies: [services_dep, region_core_dep, wan_core_dep])
