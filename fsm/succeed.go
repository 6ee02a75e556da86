// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"errors"

	"github.com/hawserdb/hawser/fsm/table"
)

// Succeed assigns the state to a new cluster that replaces the old one, so that clients switch as
// they do after [Continue]. All data is kept, but anything bound to a generation, such as a claim,
// ends. Succeed writes directly, without a log entry, and is only for a copy of the state on which
// Raft is not running.
func (m *Machine) Succeed(cluster [16]byte, generation uint64) error {
	m.applying.Lock()
	defer m.applying.Unlock()
	none := [16]byte{}
	before := m.published.Load()
	p := *before
	next := &p.state
	switch {
	case next.Cluster == none:
		return errors.New("the state is of no cluster: no node has led yet")
	case next.Importing:
		return errors.New("an archive was being restored into the cluster, and the state is incomplete: restore the archive into a new cluster")
	case cluster == none || cluster == next.Cluster || generation <= next.Generation:
		return errors.New("the new cluster needs an id of its own and a newer generation")
	}
	next.Continues, next.Cluster, next.Generation = next.Cluster, cluster, generation
	next.Level = max(next.Level, table.Level2) // Continues needs level 2, which all nodes of the new cluster support
	s, err := m.acquire()
	if err != nil {
		return err
	}
	defer m.done(s)
	batch := s.db.NewBatch()
	p.put(batch, before)
	if err := batch.Commit(); err != nil {
		return m.stop(err)
	}
	m.publish(&p)
	return s.db.Flush()
}
