# These hold canaries: tests/canaries compiles all of them once more, and takes none from here.
pubsub_with_canaries = files(
  'broker.cc',
  'link.cc',
)
pubsub_sources = files(
  'change_log.cc',
  'directory.cc',
  'key_events.cc',
  'peer_messages.cc',
  'script_messages.cc',
  'subscriptions.cc',
)
