# These files hold canaries, so tests/canaries compiles them again.
backups_with_canaries = files(
  'backup_replica.cc',
  'standby.cc',
)
backups_sources = files(
  'backup_state.cc',
)
