# This file holds a canary, so tests/canaries compiles it once more.
tracking_with_canaries = files(
  'tracker.cc',
)
