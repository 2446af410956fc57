# The container image, the Compose file and the Kubernetes manifests.
debian_python = find_program('/usr/bin/python3', 'python3')  # It has Debian's modules.
test('containers files', debian_python, args: [files('files_test.py'), atoll_exe, atolld_exe], suite: ['fast', 'tools'],
  timeout: 120)
# Both tests use one work folder, so that Atoll is compiled only once.
foreach name : ['image', 'kubernetes']
  test('containers ' + name, debian_python,
    args: [files(name + '_test.py'), '--work', meson.current_build_dir() / 'image'],
    suite: 'long', is_parallel: false, timeout: 7200)
endforeach
test('containers validation', debian_python,
  args: [files('validation_test.py'), atoll_exe, meson.current_build_dir() / 'tools'],
  suite: 'long', is_parallel: false, timeout: 1200)
test('containers disaster', debian_python, args: [files('disaster_test.py'), atoll_exe], depends: atolld_exe,
  suite: 'long', timeout: 900)
