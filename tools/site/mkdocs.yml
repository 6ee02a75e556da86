# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0
#
# Settings for Zensical. build.py appends the navigation.
site_name: Hawser
site_description: A replicated database for the state of AI agents
theme:
  font: false
  icon:
    logo: lucide/anchor
  features: [content.code.copy, content.tabs.link, navigation.footer, navigation.tabs, search.highlight]
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
extra:
  generator: false
extra_javascript: [mermaid.tiny.js] # otherwise the theme loads Mermaid from another site
markdown_extensions:
  - sane_lists
  - tables
  - toc:
      permalink: true
      toc_depth: 3
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}} # as on GitHub
  - pymdownx.highlight
  - pymdownx.superfences:
      custom_fences:
        - {name: mermaid, class: mermaid, format: !!python/name:pymdownx.superfences.fence_code_format ""}
  - pymdownx.tabbed:
      alternate_style: true
