// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdutil

import (
	"math/bits"
	"strconv"
	"strings"
)

// ParseSize parses the value of a flag as a number of bytes with an optional unit. It ignores the
// unit's case and a space before it, and accepts the spelling of Kubernetes, such as 512Mi.
func ParseSize(flag, text string) (uint64, error) {
	digits, shift := strings.ToLower(strings.TrimSpace(text)), 0
	for i, unit := range []string{"ki", "mi", "gi", "ti"} {
		if number, found := strings.CutSuffix(strings.TrimSuffix(digits, "b"), unit); found {
			digits, shift = strings.TrimSpace(number), 10*(i+1)
			break
		}
	}
	n, err := strconv.ParseUint(digits, 10, 64)
	if err != nil || bits.Len64(n)+shift > 63 {
		return 0, UsageErrorf("--%s %q: invalid size; expected a value such as 500MiB or 10GiB", flag, text)
	}
	return n << shift, nil
}
