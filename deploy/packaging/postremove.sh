#!/bin/sh
# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0
set -e
# The data in /var/lib/hawser stays, and the user whose it is.
if [ -d /run/systemd/system ]; then systemctl daemon-reload; fi
