// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"errors"

	"github.com/hawserdb/hawser/fsm/table"
)

// Succeed makes the state that of a new cluster, which takes the place of the one that it was of:
// clients go over to it, as after [Continue]. Everything in the state stays; what ends with a
// generation, such as claims, ends. It is for a copy of the state on which no raft runs, and
// does by itself what no log entry can say.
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
	next.Level = max(next.Level, table.Level2) // which Continues needs; all nodes of the new cluster know it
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
