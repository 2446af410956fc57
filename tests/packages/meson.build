# What tools/package packs. The first test reads its parts; the others build the packages and install them.
test('packages', python3, args: [files('packages_test.py'), meson.project_source_root(), meson.project_build_root()],
  depends: [atoll_exe, atolld_exe], suite: ['fast', 'tools'])
test('build scripts', python3, args: files('build_scripts_test.py'), suite: 'tools', timeout: 120)
test('rotation of slow tests', python3, args: files('rotation_test.py'), suite: ['check', 'tools'])
test('README on Debian 13', python3, args: files('readme_test.py'), suite: 'long', is_parallel: false, timeout: 10800)
test('packages installed', python3, args: files('install_test.py'),
  suite: 'long', is_parallel: false, timeout: 7200)
test('packages booted', python3, args: files('booted_test.py'),
  suite: 'long', is_parallel: false, timeout: 7200)
test('packages in three regions', python3, args: files('three_regions_test.py'),
  suite: 'long', is_parallel: false, timeout: 7200)

# These tests run the archives of tools/archive.
test('archive', python3, args: files('archive_test.py'),
  suite: 'long', is_parallel: false, timeout: 7200)
test('arm64', python3, args: files('arm64_test.py'),
  env: {'PYTHONPATH': meson.project_source_root() / 'tests/cluster'}, suite: 'long', is_parallel: false, timeout: 10800)
