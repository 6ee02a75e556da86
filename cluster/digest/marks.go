// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package digest

import (
	"slices"

	"github.com/hawserdb/hawser/fsm"
)

// maxMarks is the number of digests that a node remembers. They cover at least four minutes, for
// voters that lag or ask late.
const maxMarks = 256

// marks holds a node's most recent digests, oldest first.
type marks []fsm.Mark

func (m *marks) add(mark fsm.Mark) {
	if len(*m) == maxMarks {
		*m = append((*m)[:0], (*m)[1:]...)
	}
	*m = append(*m, mark)
}

// at returns the node's digest after an entry, if it is still remembered.
func (m marks) at(index uint64) (digest uint64, known bool) {
	for _, mark := range slices.Backward(m) {
		if mark.Index == index {
			return mark.Digest, true
		}
	}
	return 0, false
}
