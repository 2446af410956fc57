# These files hold canaries, so tests/canaries compiles them again.
audit_with_canaries = files(
  'event_set.cc',
  'gossip.cc',
)
audit_sources = files(
  'event.cc',
  'revisions.cc',
  'trail.cc',
)
