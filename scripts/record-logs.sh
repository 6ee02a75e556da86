#!/usr/bin/env bash
# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0
#
# record-logs.sh COMMIT: records the logs that TestReleased_GeneratedLogs replays. It runs fsm/testdata/recorder in the
# tree of that release, so the commands, the digests and the results are all the release's own.
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/lib/release.sh

recording=$PWD/internal/testutil/compat/testdata/$1/generated-logs.json.zst
if [ -e "$recording" ]; then
	echo "$recording exists, and a recording is never replaced" >&2
	exit 1
fi
temporary=$(mktemp -d)
trap 'rm -rf "$temporary"' EXIT

tree=$(tree_of "$temporary" "$1" fsm/released_format_test.go)
cp fsm/testdata/recorder/*.go "$tree/fsm"
cd "$tree/fsm"
sed -i 's/^func (m \*Machine) Apply(/func (m *Machine) applyUntapped(/' apply.go
"${GO:-go}" test -c -vet=off -coverpkg=./...,../txn -o "$temporary/fsm.test" .
# TestReleased_ applies the logs of other releases, and TestCosts would count the recorder's allocations.
LONG_TESTS=off "$temporary/fsm.test" -test.skip '^Test(Released_|Costs)' -record.collect "$temporary/logs"
"$temporary/fsm.test" -test.run '^TestRecordLogs$' -record.from "$temporary/logs" -record.to "$recording"
