// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import "slices"

// Among compares the data directories of stopped nodes that the caller has already opened.
func Among(nodes ...*Node) *Comparison {
	slices.SortStableFunc(nodes, byCompleteness)
	return &Comparison{Nodes: nodes}
}
