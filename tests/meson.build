catch2_dep = dependency('catch2', version: '<3')
rapidcheck_dep = meson.get_compiler('cpp').find_library('rapidcheck')

# Debian's own Catch2 with its main: to compile it anew takes 19 s of CPU.
# What tests say themselves is read once and run once: a sixth of their compile time is in -O2.
catch_main_dep = declare_dependency(
  dependencies: [catch2_dep, meson.get_compiler('cpp').find_library('Catch2WithMain', static: true)],
  compile_args: '-O1')

# Of a program, the test cases of a file: '[#name]'. Where there are none, that is a failure.
only_file = ['--filenames-as-tags', '--warn', 'NoTests']

command_line_lib = static_library('command_line', 'command_line.cc', include_directories: root_inc,
  dependencies: cli11_dep, override_options: ['optimization=1'])
command_line_dep = declare_dependency(link_with: command_line_lib, include_directories: root_inc)

# Clusters wait for most of their time, and who computes for long yields to them. Three clusters and two others at a time
# keep two cores busy: the clusters begin in the order of their list, at 100, 98, 96 and so on, and priorities between
# these let what computes begin when three clusters still run. What is short fills the end, from 1 on what is less so.
yielding = find_program('nice')
yield_args = ['-n', '19']

# Tests that take minutes each, or need the npm registry, are in the suite long. It runs when it is named, or with
# --setup long.
add_test_setup('default', is_default: true, exclude_suites: ['long'])
add_test_setup('long')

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
subdir('packages')
subdir('cluster')
subdir('bench')
