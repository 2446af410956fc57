# The web console in headless Chromium, and the Grafana dashboard's queries in Prometheus.
console_environment = {'ATOLL': atoll_exe.full_path(), 'ATOLL_RELEASE_DIR': meson.project_build_root()}
test('console', python, args: [files('console_test.py'), 'Short'], env: console_environment,
  depends: [atoll_exe, atolld_exe], suite: ['cluster', 'console'], timeout: 600)
test('dashboard', python, args: files('dashboard_test.py'), env: console_environment,
  depends: [atoll_exe, atolld_exe], suite: ['cluster', 'console'], timeout: 600)
# One of these cases builds the last release, as the upgrade test does.
test('console acceptance', python, args: [files('console_test.py'), 'Acceptance'], env: console_environment,
  depends: [atoll_exe, atolld_exe], suite: 'long', is_parallel: false, timeout: 1800)
test('manual site', python, args: files('manual_site_test.py'), env: console_environment, suite: 'long', timeout: 900)
test('dashboard, all cases', python, args: files('dashboard_test.py'),
  env: console_environment + {'ATOLL_CLUSTER_LONG': '1'}, depends: [atoll_exe, atolld_exe], suite: 'long', timeout: 600)
