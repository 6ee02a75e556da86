#!/bin/sh
# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0
set -e
# dpkg says "remove", rpm 0; an upgrade leaves the node running.
case "$1" in
remove | 0) if [ -d /run/systemd/system ]; then systemctl disable --now hawser.service; fi ;;
esac
