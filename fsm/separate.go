// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"bytes"

	"github.com/hawserdb/hawser/fsm/table"
)

// Separate gives a new ID to a copy of a single-node cluster. The copy neither continues the original
// nor replaces it, so the backups of the two form separate histories. The data, the generation and the
// idempotency keys stay the same. The command is idempotent.
type Separate struct {
	Cluster [16]byte
	// NodeCluster is the cluster ID in the node's data directory. That ID never changes, so each later
	// [LeaderStart] still contains it.
	NodeCluster [16]byte
}

// nodeClusterKey holds the field NodeCluster of the last [Separate].
const nodeClusterKey = "mnodecluster"

// Fields implements [table.Record].
func (s *Separate) Fields(f *table.Fields) {
	f.Raw(s.Cluster[:])
	f.Raw(s.NodeCluster[:])
}

// Traits implements [Treated].
func (s *Separate) Traits() table.Traits { return table.Traits{DuringImport: true} }

// Apply implements [Command]. The revision does not change.
func (s *Separate) Apply(tx *table.Tx) (table.Result, error) {
	none := [16]byte{}
	if s.Cluster == none || s.NodeCluster == none {
		return tx.Refuse(table.Invalid("separate", "no cluster id specified"))
	}
	tx.State.Origin = tx.State.KeyOrigin()
	tx.State.Cluster = s.Cluster
	tx.State.Continues = none
	tx.Put([]byte(nodeClusterKey), s.NodeCluster[:])
	return tx.Result(), nil
}

// isSeparatedFrom reports whether [Separate] has replaced the ID of a node that belongs to cluster.
func isSeparatedFrom(tx *table.Tx, cluster [16]byte) (bool, error) {
	stored, err := tx.Get([]byte(nodeClusterKey))
	return bytes.Equal(stored, cluster[:]), err
}
