audit_tests = executable('audit_test', 'trail_test.cc', dependencies: [catch_main_dep, services_dep])
test('audit', audit_tests, suite: ['fast', 'region'])
