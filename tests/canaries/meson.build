# The files that hold canaries, once more and with bugs that can be switched on (crdt/base/canary.h). Objects
# come before libraries: of the layers' own libraries of these files nothing is taken. tests/house/canaries_test.py
# keeps the lists complete; a file that is missing would be built without its bug.
atoll_sim_canaries_sources = [files('hunt.cc', 'main.cc'),
  crdt_with_canaries, region_core_with_canaries, pubsub_with_canaries, request_with_canaries,
  events_with_canaries, resp_with_canaries, storage_with_canaries, users_with_canaries, wan_core_with_canaries,
  audit_with_canaries, tracking_with_canaries]
atoll_sim_canaries_args = ['-DATOLL_CANARIES', '-DATOLL_SOURCE_DIR="@0@"'.format(meson.project_source_root())]
