catch2_dep = dependency('catch2', version: '>=2.13')
# The tests link the system's compiled main function of Catch2, because compiling it takes 19 s of CPU time.
if catch2_dep.version().version_compare('<3')
  catch2_main_dep = meson.get_compiler('cpp').find_library('Catch2WithMain', static: true)
  no_match_warning = 'NoTests'
else
  catch2_dep = declare_dependency(dependencies: catch2_dep, include_directories: include_directories('catch3'))
  catch2_main_dep = dependency('catch2-with-main')
  no_match_warning = 'UnmatchedTestSpec'
endif
rapidcheck_dep = meson.get_compiler('cpp').find_library('rapidcheck')

# CATCH_CONFIG_FAST_COMPILE removes the try block around each assertion, so an unexpected exception fails its test case
# instead of its assertion. The setting changes only the macros, and not Catch2's compiled part.
catch_library_dep = declare_dependency(compile_args: '-DCATCH_CONFIG_FAST_COMPILE',
  dependencies: [catch2_dep, catch2_main_dep])
# Most test code runs once, so it is not optimized, which saves a third of its compile time. The linker prefers the test's
# unoptimized copy of each template to the library's copy, so tests that compute for long use catch_optimized_dep.
unoptimized_dep = declare_dependency(compile_args: ['-O0', '-U_FORTIFY_SOURCE'], dependencies: pch['test'])
catch_main_dep = declare_dependency(dependencies: [catch_library_dep, unoptimized_dep])
# In the quick profile, the entry of `pch` beside this dependency sets the level.
catch_optimized_dep = declare_dependency(dependencies: catch_library_dep, compile_args: quick ? [] : '-O1')

# Of a program, the test cases of a file: '[#name]'. Where there are none, that is a failure.
only_file = ['--filenames-as-tags', '--warn', no_match_warning]

command_line_lib = static_library('command_line', 'command_line.cc', include_directories: root_inc,
  dependencies: [pch['test'], cli11_dep], override_options: ['optimization=1'])
command_line_dep = declare_dependency(link_with: command_line_lib, include_directories: root_inc)

# Tests that compute for long start first, by their priority, and yield the processor to tests that wait for sockets.
yielding = find_program('nice')
yield_args = ['-n', '19']

# Tests that take minutes each, or need the npm registry, are in the suite long. It runs when it is named, or with
# --setup long. The suite check holds the checks for contributors: tools/check runs them, and tools/test does not.
# default_tier.txt chooses the tests that tools/test runs without options.
# A command that finds no S3 credentials would otherwise ask the metadata service of the machine that runs the tests.
test_environment = {'AWS_EC2_METADATA_DISABLED': 'true'}
add_test_setup('default', is_default: true, exclude_suites: ['long'], env: test_environment)
add_test_setup('long', env: test_environment)

subdir('house')
subdir('crdt')
subdir('model')
subdir('topology')
subdir('storage')
subdir('sim')
subdir('canaries')
subdir('region')
subdir('resp')
subdir('script')
subdir('http')
subdir('fuzz')
subdir('wan')
subdir('access')
subdir('region_io')
subdir('client')
subdir('tools')
subdir('diagnosis')
subdir('audit')
subdir('packages')
subdir('containers')
subdir('cluster')
subdir('console')
test('verdict of the endurance benchmark', python, args: files('bench/endurance_test.py'), suite: ['fast', 'tools'])
# Nobody should measure the quick profile.
if not quick
  subdir('bench')
endif
