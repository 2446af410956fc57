# The site that tools/site builds. hooks.py takes the navigation from docs/README.md and docs/internals/README.md.
site_name: Atoll
docs_dir: ../../docs
site_dir: ../../build-site
strict: true
use_directory_urls: false # A browser opens no index.html for a folder on its own disk.
hooks: [hooks.py]
plugins:
  - search:
      separator: '[\s\-,:/()]+'
theme:
  name: material
  custom_dir: theme
  font: false # The theme would load its fonts from another host.
  palette: {primary: teal, accent: teal}
  features: [navigation.tabs, navigation.sections]
extra: {homepage: index.html} # The logo would lead to the folder.
extra_css: [site.css]
