diagnosis_tests = executable('diagnosis_test',
  'access_remarks_test.cc',
  'compactions_test.cc',
  'differing_test.cc',
  'healing_test.cc',
  'incidents_test.cc',
  'lost_messages_test.cc',
  'remarks_test.cc',
  'suspected_test.cc',
  'unreached_test.cc',
  'unserved_test.cc',
  'weak_writes_test.cc',
  dependencies: [catch_main_dep, dev_tools_dep, diagnosis_dep], override_options: batch_options)
test('diagnosis', diagnosis_tests, suite: ['fast', 'tools'])
