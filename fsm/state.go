// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/storage/engine"
)

// firstLevel is the feature level of an empty machine, at which the log of every release begins.
const firstLevel = 1

// checkFormat returns a *halt.Error with reason Level if the stored state is from an incompatible
// version of Hawser.
func checkFormat(state []byte, maxLevel uint32) error {
	f := table.Decoder(state)
	var format byte
	var level uint32
	f.Byte(&format)
	f.Uint32(&level)
	switch {
	case f.Bad():
		return table.Damaged("state of the machine", table.ErrMalformed)
	case level > maxLevel:
		return levelError(fmt.Errorf("the state is at feature level %d, but this binary supports levels up to %d", level, maxLevel))
	case format > 0 && format < table.StoredFormat:
		return errUnreleasedFormat("the state")
	}
	return nil
}

// Info describes the cluster as a whole.
type Info struct {
	// ClusterID and Generation are zero before the first LeaderStart.
	ClusterID  [16]byte
	Generation hawser.Generation
	// Continues is the ID of the cluster that this one replaced (see [Continue]), or zero.
	Continues [16]byte
	// Revision counts the commands that changed something a user can see.
	Revision hawser.Revision
	// Time is the machine's clock: the newest batch timestamp. It never decreases.
	Time time.Time
	// Level is the feature level.
	Level uint32
	// Agents counts the agents that have a live version.
	Agents uint64
	// LeaderTerm and LeaderNode come from the last LeaderStart.
	LeaderTerm uint64
	LeaderNode string
	// Importing is set while an archive is being restored. The state is then incomplete, and all
	// reads of agents are rejected.
	Importing bool
	// Limits counts the changes to the limits of identities and namespaces. It is 0 if no limit was
	// ever set.
	Limits uint64
	// RetentionPausedUntil is the cluster time at which retention is due to resume after a restore or
	// a recovery. It is zero if retention is not paused.
	RetentionPausedUntil time.Time
}

func infoOf(s *table.State) Info {
	return Info{
		ClusterID: s.Cluster, Continues: s.Continues, Generation: hawser.Generation(s.Generation), Revision: hawser.Revision(s.Revision),
		Time: table.Unix(s.Time), Level: s.Level, Agents: s.Agents, LeaderTerm: s.LeaderTerm, LeaderNode: s.LeaderNode, Importing: s.Importing,
		Limits: s.Limits, RetentionPausedUntil: history.PausedUntil(s),
	}
}

// Meta is a state's position in the Raft log. It is stored in the state and updated atomically with
// it.
type Meta struct {
	// Index and Term identify the last applied entry. They are 0 if there is none.
	Index, Term uint64
	// Configuration is the newest cluster configuration up to Index, as it
	// was given to Apply, and ConfigurationIndex its index.
	Configuration      []byte
	ConfigurationIndex uint64
}

// These are the keys of the machine's own records. From [table.Level3] on, the value of appliedKey
// contains the progress fields followed by the cluster-wide state. The value of stateKey then
// contains only the format and the level, which make older binaries reject the store.
const appliedKey, configurationKey, stateKey = "mapplied", "mconfiguration", "mstate"

// progress holds a machine's position in the Raft log, its replica digests and its cluster-wide
// state.
type progress struct {
	Meta
	Marks
	state table.State
}

// Fields implements [table.Record]. The configuration is stored under a separate key.
func (p *progress) Fields(f *table.Fields) {
	f.Format()
	f.Uint(&p.Index, &p.Term, &p.ConfigurationIndex)
	p.Applied.Fields(f)
	p.Checked.Fields(f)
	f.Check(p.ConfigurationIndex <= p.Index && p.Applied.Index <= p.Index && p.Checked.Index <= p.Applied.Index)
	if f.More(p.state.Level >= table.Level3) {
		p.state.Fields(f)
		f.Check(p.state.Level >= table.Level3)
	}
}

// parseProgress decodes the two stored values. A nil applied means that the machine has applied
// nothing.
func parseProgress(applied, configuration []byte) (p progress, err error) {
	if applied == nil {
		return p, nil
	}
	if err := table.Decode(applied, &p); err != nil || (p.ConfigurationIndex == 0) != (configuration == nil) {
		return p, table.Damaged("applied index of the machine", table.ErrMalformed)
	}
	p.Configuration = configuration
	return p, nil
}

// load reads the stored progress. If none is stored, load returns the progress of a new machine.
func load(src table.Source, maxLevel uint32) (p progress, err error) {
	var values [3][]byte
	for i, key := range [...]string{stateKey, appliedKey, configurationKey} {
		if values[i], _, err = src.Get([]byte(key)); err != nil {
			return p, err
		}
	}
	if values[0] == nil && values[1] == nil {
		return progress{state: table.State{Level: firstLevel}}, nil
	}
	if err := checkFormat(values[0], maxLevel); err != nil {
		return p, err
	}
	if p, err = parseProgress(values[1], values[2]); err == nil && p.state.Level == 0 {
		err = halt.Wrap(halt.Damaged, "state of the machine", table.Decode(values[0], &p.state))
	}
	return p, err
}

// put writes the machine's log position and state p to the batch. It skips records that are the
// same as in stored. These writes belong to no single log entry, so the replica digest does not
// include them. The digest still covers p.state, because it hashes that field after each entry.
func (p *progress) put(batch *engine.Batch, stored *progress) {
	value := table.Encode(make([]byte, 0, 256), p)
	batch.Set([]byte(appliedKey), value)
	if p.state.Level < table.Level3 {
		batch.Set([]byte(stateKey), table.Encode(value[:0], &p.state))
	} else if p.state.Level != stored.state.Level {
		batch.Set([]byte(stateKey), binary.AppendUvarint(append(value[:0], table.StoredFormat), uint64(p.state.Level)))
	}
	if p.ConfigurationIndex != stored.ConfigurationIndex {
		batch.Set([]byte(configurationKey), p.Configuration)
	}
}
