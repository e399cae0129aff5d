# The manual as a site with search: `mkdocs serve`, or `mkdocs build`.
site_name: Holdfast
site_dir: build-site
use_directory_urls: false
hooks:
  - deploy/install/mkdocs_hooks.py
theme:
  name: readthedocs
  highlightjs: false # it would be loaded from another host
