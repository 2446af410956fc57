# The files that hold canaries, once more and with bugs that can be switched on (crdt/base/canary.h). Objects
# come before libraries: of the layers' own libraries of these files nothing is taken. tests/house/canaries_test.py
# keeps the lists complete; a file that is missing would be built without its bug.
atoll_sim_canaries_sources = [
  crdt_with_canaries, region_core_with_canaries, pubsub_with_canaries, request_with_canaries,
  events_with_canaries, resp_with_canaries, storage_with_canaries, users_with_canaries, wan_core_with_canaries,
  audit_with_canaries, backups_with_canaries, tracking_with_canaries]
# Only these files know the checkout's path, so ccache finds the objects of the other files in every checkout.
hunts_lib = static_library('hunts', 'hunt.cc', 'main.cc', dependencies: [pch['core'], sim_dep], override_options: batch_options,
  cpp_args: ['-DATOLL_CANARIES', '-DATOLL_SOURCE_DIR="@0@"'.format(meson.project_source_root())])
