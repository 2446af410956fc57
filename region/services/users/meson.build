# These hold canaries: tests/canaries compiles all of them once more, and takes none from here.
users_with_canaries = files(
  'user_bucket.cc',
  'user_replica.cc',
  'user_set.cc',
)
users_sources = files(
  'user_facts.cc',
  'user_requests.cc',
)
