// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

// progress adapts a Replica to the logProgress interface.
type progress Replica

// Applied implements logProgress.
func (p *progress) Applied() uint64 { return (*Replica)(p).appliedIndex() }

// Durable implements logProgress.
func (p *progress) Durable() (uint64, error) {
	meta, err := p.cfg.Machine.Durable()
	return meta.Index, err
}

// Commit implements logProgress.
func (p *progress) Commit() uint64 {
	return max(p.commitFile.newest().index, (*Replica)(p).CommitIndex())
}

// IsLeader implements logProgress.
func (p *progress) IsLeader() bool { return (*Replica)(p).isLeading() }

// inbound adapts a Replica to the receiver interface.
type inbound Replica

// Term implements receiver.
func (i *inbound) Term() uint64 { return (*Replica)(i).Term() }

// Holds implements receiver.
func (i *inbound) Holds(id entryID) bool { return i.logs.contains(id) }

// Emptied implements receiver.
func (i *inbound) Emptied() entryID {
	i.logs.mu.Lock()
	defer i.logs.mu.Unlock()
	if i.logs.last != 0 {
		return entryID{}
	}
	return i.logs.installed
}

// Applied implements receiver.
func (i *inbound) Applied() uint64 { return (*Replica)(i).appliedIndex() }

// Offered implements receiver.
func (i *inbound) Offered() bool { return i.cfg.OnOffer != nil && i.cfg.OnOffer() }
