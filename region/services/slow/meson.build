slow_sources = files(
  'entry.cc',
  'slow_log.cc',
  'timeline.cc',
  'tracer.cc',
)
