# These hold canaries: tests/canaries compiles all of them once more, and takes none from here.
users_with_canaries = files(
  'user_bucket.cc',
  'user_replica.cc',
  'user_set.cc',
)
users_sources = files(
  'acl_rules.cc',
  'acl_users.cc',
  'user_facts.cc',
  'user_requests.cc',
)
