# What the readers of the change feed share. changes.cc belongs to region/request's library.
feed_sources = files(
  'cut_rounds.cc',
  'events.cc',
  'partition_reader.cc',
  'piece_json.cc',
)
