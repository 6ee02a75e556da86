#!/usr/bin/env bash
# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0
#
# Records the wire and the data of the checked-out commit, in internal/testutil/compat. $1 is the folder for Python
# environments.
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/lib/python.sh

commit=$(git rev-parse --short=8 HEAD)
if [ -n "$(git status --porcelain)" ]; then
	echo "the tree differs from commit $commit: commit or remove the changes first" >&2
	exit 1
fi
"${GO:-go}" test -count=1 -run '^TestReleased_' ./internal/testutil/repotest ./cmd/hawser ./fsm ./gateway -args -released.write="$commit"
bash scripts/record-logs.sh "$commit"

python=$(environment "$1" "$project_python" sdk/python/requirements-dev.txt sdk/python/tests/frameworks/requirements.txt)

built=$(mktemp -d)
trap 'rm -rf "$built"' EXIT
export HAWSER_BINARY="$built/hawser-$commit"
"${GO:-go}" build -o "$HAWSER_BINARY" ./cmd/hawser
"${GO:-go}" test -count=1 -run '^TestRecordIncrements$' ./tests/releases -args -releases.programs="$built" -released.write="$commit"
for recorder in journals.record journals.series agent_recording.record server_recording.record; do
	PYTHONPATH=$PWD/sdk/python/src:sdk/python/tests:sdk/python/tests/frameworks "$python/bin/python" -B -m $recorder "internal/testutil/compat/testdata/$commit"
done

make generate NAME=api ONLY= # also builds the TypeScript packages
(cd sdk/typescript-ai-sdk && node dist/test/recorded/record.js "$commit" && node dist/test/recorded/record-failed.js "$commit")
(cd tests/workflow-sdk/runtime && bash ../../../scripts/install-npm-packages.sh && node released/record.ts "$commit")
echo "commit the new files in internal/testutil/compat, and continue with docs/releasing.md"
