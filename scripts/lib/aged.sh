# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0
#
# Source this file after setting HAWSER_BINARY. With TEST_AGED=1, the clusters of that program then begin aged.

if [ "${TEST_AGED:-}" = 1 ] && [ -z "${TEST_PROGRAM:-}" ]; then
	export TEST_PROGRAM=$HAWSER_BINARY
	HAWSER_BINARY=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)/tests/aged/hawser
fi
