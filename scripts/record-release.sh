#!/usr/bin/env bash
# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0
#
# Records what the checked-out commit offers to programs, in internal/testutil/compat/testdata. $1 is the folder for
# Python environments.
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/lib/python.sh

commit=$(git rev-parse --short=8 HEAD)
if [ -n "$(git status --porcelain)" ]; then
	echo "the tree differs from commit $commit: commit or remove the changes first" >&2
	exit 1
fi
"${GO:-go}" test -count=1 -run '^TestReleased_' ./internal/testutil/repotest ./cmd/hawser ./fsm ./gateway -args -released.write="$commit"

python=$(environment "$1" "$project_python" sdk/python/requirements-dev.txt sdk/python/tests/frameworks/requirements.txt)
PYTHONPATH=sdk/python/src "$python/bin/python" -B sdk/python/tests/released.py "$commit"

built=$(mktemp -d)
trap 'rm -rf "$built"' EXIT
"${GO:-go}" build -o "$built/hawser" ./cmd/hawser
export HAWSER_BINARY="$built/hawser"
for recorder in journals.record journals.series agent_recording.record server_recording.record; do
	PYTHONPATH=$PWD/sdk/python/src:sdk/python/tests:sdk/python/tests/frameworks "$python/bin/python" -B -m $recorder "internal/testutil/compat/testdata/$commit"
done

for package in sdk/typescript sdk/typescript-*; do
	(cd "$package" && bash ../../scripts/install-npm-packages.sh && npm run prepack && node ../typescript/dist/test/released.js "$commit")
done
(cd sdk/typescript-ai-sdk && node dist/test/recorded/record.js "$commit" && node dist/test/recorded/record-failed.js "$commit")
(cd tests/workflow-sdk/runtime && bash ../../../scripts/install-npm-packages.sh && node released/record.ts "$commit")
echo "commit internal/testutil/compat/testdata/$commit and gateway/testdata/required/$commit.txt, and add $commit to releasedLevels in fsm/released_test.go"
