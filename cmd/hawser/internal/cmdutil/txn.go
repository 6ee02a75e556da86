// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdutil

import "github.com/hawserdb/hawser"

// SidesOf returns the participants for which a commit is undone, and those that keep it. It omits the
// participants that got no version.
func SidesOf(t hawser.TxnInfo) (undone, kept []string) {
	for _, p := range t.Participants {
		switch {
		case p.Undone:
			undone = append(undone, p.Agent.Name)
		case p.Version != 0:
			kept = append(kept, p.Agent.Name)
		}
	}
	return undone, kept
}
