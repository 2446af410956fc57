topology_lib = static_library('topology',
  'agreement.cc', 'databases.cc', 'durations.cc', 'ring_needs.cc', 'sites.cc',
  'change.cc', 'joining/invitations.cc', 'places.cc', 'region_steps.cc', 'reverts.cc', 'revision.cc',
  'document.cc', 'format.cc', 'known_nodes.cc', 'mistakes.cc', 'names.cc', 'parse.cc', 'region_placement.cc', 'resolver.cc', 'ring.cc',
  'section.cc', 'copies/stamped_file.cc', 'tcp_progress.cc', 'topology.cc',
  include_directories: root_inc,
  override_options: batch_options,
  dependencies: [pch['base'], tomlplusplus_dep, threads_dep],
)
topology_dep = declare_dependency(link_with: topology_lib, include_directories: root_inc,
                                  dependencies: tomlplusplus_dep.partial_dependency(links: true))
