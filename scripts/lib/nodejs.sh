# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0
#
# For scripts that need another Node.js than the installed one.

OLDEST_NODE=20.20.2 NEWEST_NODE=24.23.0

use_node() { # FOLDER VERSION: installs that Node.js from npm once, and puts it first in PATH
	local dir=$1/node-$2
	if [ ! -e "$dir/complete" ]; then
		mkdir -p "$dir"
		npm install --no-audit --no-fund --prefix "$dir" "node-$(node -p 'process.platform + "-" + process.arch')@$2"
		touch "$dir/complete"
	fi
	PATH="$(echo "$dir"/node_modules/node-*/bin):$PATH"
}
