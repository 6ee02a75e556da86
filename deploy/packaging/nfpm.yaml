# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0
#
# The .deb and .rpm packages. release.py sets the variables; HAWSER is the folder with
# the program and its licenses.
name: hawser
arch: ${ARCH}
version: ${VERSION}
maintainer: The Hawser Authors <https://github.com/hawserdb/hawser>
description: |
  replicated store for the state of AI agents
  Hawser keeps the state of AI agents when processes, machines and networks fail.
homepage: https://github.com/hawserdb/hawser
license: Apache-2.0
section: database

contents:
  - src: ${HAWSER}/hawser
    dst: /usr/bin/hawser
    expand: true
    file_info: {mode: 0755}
  - src: ${HAWSER}/licenses
    dst: /usr/share/doc/hawser/licenses
    type: tree
    expand: true
  - src: deploy/packaging/hawser.service
    dst: /usr/lib/systemd/system/hawser.service
    file_info: {mode: 0644}
  - dst: /etc/hawser
    type: dir
    file_info: {mode: 0755}
  - src: docs/hawser.yaml
    dst: /etc/hawser/hawser.yaml
    type: config|noreplace
    file_info: {mode: 0644}
  - src: deploy/hawser/files/hawser.rules.yaml
    dst: /usr/share/hawser/hawser.rules.yaml
    file_info: {mode: 0644}
  - src: deploy/hawser/files/hawser.dashboard.json
    dst: /usr/share/hawser/hawser.dashboard.json
    file_info: {mode: 0644}

scripts:
  postinstall: deploy/packaging/postinstall.sh
  preremove: deploy/packaging/preremove.sh
  postremove: deploy/packaging/postremove.sh

overrides:
  deb:
    depends: [passwd]
  rpm:
    depends: [shadow-utils]

rpm:
  buildhost: localhost # else the name of the machine is in the package
