# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

# shellcheck shell=bash
# Functions for the suites that also run with the nodes or clients of a release. Source this file in the repository's root.

# tree_of FOLDER COMMIT [PATH...]: prints the checkout's folder if COMMIT is empty. Otherwise it unpacks that release below
# FOLDER, copies the checkout's PATHs into it, and prints its folder. The COMMIT "previous" is that of .ci/previous-release.
tree_of() {
	local tree=$1/$2 commit=$2
	if [ "$2" = previous ]; then commit=$(cat .ci/previous-release); fi
	if [ -z "$2" ]; then
		tree=$PWD
	elif mkdir "$tree" 2>/dev/null; then
		git archive "$commit" | tar -x -C "$tree"
		if [ $# -gt 2 ]; then tar -c "${@:3}" | tar -x -C "$tree"; fi
		ln -s "$PWD/node_modules" "$tree/node_modules"
	fi
	echo "$tree"
}
