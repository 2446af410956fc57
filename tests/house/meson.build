# Checks on the sources themselves, with Python's standard library and linters only. self_test.py shows that each of them
# can fail.
python3 = import('python').find_installation('python3')
foreach name : ['built', 'includes', 'folders', 'text', 'format', 'scripts', 'python', 'canaries', 'crossed', 'command_names', 'port']
  test('house ' + name, python3, args: [files(name + '_test.py'), meson.project_source_root()],
       suite: ['check', 'fast', 'house'], timeout: 200)
endforeach
test('house javascript', python3, args: [files('javascript_test.py'), meson.project_source_root()],
     suite: ['check', 'house'], timeout: 300)
test('house site', python3, args: [files('site_test.py'), meson.project_source_root()],
     suite: ['check', 'house'], timeout: 300)
test('house headers', yielding, args: yield_args + [python3.full_path(), files('headers_test.py'), meson.project_source_root()],
     suite: ['check', 'house'], timeout: 600, priority: 101)
sources_check = yield_args + [python3.full_path(), files('sources_test.py'), meson.project_source_root()]
test('house sources', yielding, args: sources_check, suite: ['check', 'house'], timeout: 1200, priority: 100)
test('house sources, all files', yielding, args: sources_check + '--all', suite: 'long', timeout: 7200, is_parallel: false)
# Sanitizers change nothing about the findings of clang-tidy.
if get_option('b_sanitize') == 'none'
  test('house tidy', yielding, args: yield_args + [python3.full_path(), files('tidy_test.py'), meson.project_source_root()],
       suite: ['check', 'house'], timeout: 1200, priority: 91)
endif
test('house self-test', python3, args: files('self_test.py'), suite: ['check', 'fast', 'house'], timeout: 120)
test('house summary', python3, args: files('summary_test.py'), suite: ['check', 'fast', 'house'])
