subdir('diagnosis')

# These small layers share their libraries, because each would spend half of its compile time on the same headers.
subdir('audit')
subdir('backups')
subdir('feed')
subdir('pubsub')
subdir('slow')
subdir('tracking')
subdir('users')
services_with_canaries_lib = static_library('services_with_canaries',
  audit_with_canaries, backups_with_canaries, pubsub_with_canaries, request_with_canaries, tracking_with_canaries,
  users_with_canaries,
  override_options: batch_options,
  dependencies: [pch['base'], request_dep, topology_dep])
services_lib = static_library('services',
  audit_sources, backups_sources, feed_sources, pubsub_sources, slow_sources, users_sources,
  override_options: batch_options,
  dependencies: [pch['base'], request_dep, topology_dep])
services_dep = declare_dependency(link_with: [services_lib, services_with_canaries_lib], dependencies: [request_dep, topology_dep])
