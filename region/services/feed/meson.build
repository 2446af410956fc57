# What the readers of the change feed share. changes.cc and partition_reader.cc belong to region/request's library.
feed_sources = files(
  'cut_rounds.cc',
  'events.cc',
  'piece_json.cc',
)
