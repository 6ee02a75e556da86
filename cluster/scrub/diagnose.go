// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package scrub

import (
	"maps"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/history"
)

// Report describes one node's copy of a version.
type Report struct {
	SHA256 hawser.Hash
	State  hawser.VersionState
	// Sums holds the checksums of all contents that the version is rebuilt from.
	Sums []history.Sum
	// Verified is set if the node rebuilt the version and the hash matched.
	Verified bool
}

// sameBytes reports whether two nodes have the same bytes.
func (r Report) sameBytes(other Report) bool {
	return r.SHA256 == other.SHA256 && slices.Equal(r.Sums, other.Sums)
}

// verdict is the diagnosis of a version that fails verification on this node.
type verdict uint8

const (
	// undecided means that the voters must be asked again later.
	undecided verdict = iota
	// bad means that the stored bytes are the saved bytes, but the client supplied a wrong hash.
	bad
	// altered means that this node's bytes differ from the saved bytes.
	altered
	// broken means that this node's record of the version differs from the saved record.
	broken
)

// diagnose compares this node's copy, which fails verification, with the reports of the other
// voters. voters is the total number of voters, and voting is set if this node is one of them. For
// the verdict altered, diagnose also returns a node with the correct bytes. A single such node is
// enough, because the hash proves its bytes correct.
func diagnose(own Report, others map[string]Report, voters int, voting bool) (verdict, string) {
	nodes := slices.Sorted(maps.Keys(others))
	majority := voters/2 + 1
	foreign := 0
	for _, node := range nodes {
		switch r := others[node]; {
		case r.SHA256 != own.SHA256:
			foreign++
		case r.Verified:
			return altered, node
		}
	}
	if foreign >= majority {
		return broken, ""
	}
	all := slices.Collect(maps.Values(others))
	if voting {
		all = append(all, own)
	}
	all = slices.DeleteFunc(all, func(r Report) bool { return r.SHA256 != own.SHA256 || r.State != hawser.VersionLive })
	for _, a := range all {
		alike := 0
		for _, b := range all {
			if a.sameBytes(b) {
				alike++
			}
		}
		if alike >= majority {
			return bad, ""
		}
	}
	return undecided, ""
}
