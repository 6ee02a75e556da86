#!/usr/bin/env bash
# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0
#
# Installs the npm workspace, and also the package in the current folder if it has a lock of its own.
# Scripts call this instead of `npm ci`, which would delete the packages that a step beside them uses.
set -euo pipefail

install() ( # FOLDER: installs its lock, unless that lock is installed
	cd "$1"
	exec 9<package-lock.json
	if command -v flock >/dev/null; then flock 9; fi # macOS has none
	if ! cmp -s package-lock.json node_modules/.installed; then
		npm ci --include=dev --prefer-offline --no-audit --no-fund
		cp package-lock.json node_modules/.installed
	fi
)

install "$(dirname "$0")/.."
if [ -e package-lock.json ]; then install .; fi
