#!/bin/sh
# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0
set -e
id -u hawser >/dev/null 2>&1 ||
	useradd --system --user-group --no-create-home --home-dir /var/lib/hawser --shell /usr/sbin/nologin hawser
# For "hawser server --check" before the first start.
[ -d /var/lib/hawser ] || install -d -o hawser -g hawser -m 0700 /var/lib/hawser
# An upgrade restarts nothing: nodes are restarted one after the other.
if [ -d /run/systemd/system ]; then systemctl daemon-reload; fi
