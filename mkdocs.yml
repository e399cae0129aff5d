# The manual as a site with search: `mkdocs serve`, or `mkdocs build`.
site_name: Holdfast
site_description: One replicated server for SQL tables, keys and event topics
site_dir: build-site
use_directory_urls: false
hooks:
  - deploy/install/mkdocs_hooks.py
theme:
  name: readthedocs
  highlightjs: false # it would be loaded from another host
extra_css:
  - css/site.css # the hooks add it
markdown_extensions:
  - codehilite: # without Pygments, code has no colors
      guess_lang: false
