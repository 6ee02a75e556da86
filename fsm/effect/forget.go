// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package effect

import (
	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/table"
)

// ForgetEffects removes up to 1,000 effects whose outcomes are already included in the state of
// Version. Result.More is set if more remain. Effects that forks inherit are kept. From
// [table.Level3] on, the command needs no fence, so that operators can use it while the agent runs.
type ForgetEffects struct {
	Agent      hawser.AgentID
	Version    uint64
	Fence      uint64
	Generation uint64
}

// Fields implements [table.Record].
func (q *ForgetEffects) Fields(f *table.Fields) {
	f.Agent(&q.Agent)
	f.Uint(&q.Version, &q.Fence, &q.Generation)
}

// Apply removes the effects. It checks, in this order: fields, generation, fence.
func (q *ForgetEffects) Apply(tx *table.Tx) (table.Result, error) {
	c := Journals{claim.Claims{Tx: tx}}
	if !table.ValidAgent(q.Agent) || q.Version == 0 {
		return c.Refuse(table.Invalid("forget effects", "invalid agent name, or no version specified"))
	}
	by := claim.Authority{Fence: q.Fence, Force: c.State.Level >= table.Level3}
	f, _, refusal, err := c.authorized("forget effects", q.Agent, by, q.Generation)
	if err != nil || refusal != nil {
		return c.RefuseOr(refusal, err)
	}
	if len(f.links) == 0 {
		return c.Result(), nil
	}
	j := f.links[0]
	var ids []string
	more := false
	err = c.Scan(endedKey(j.number, 0), endedKey(j.number, min(q.Version, f.a.Live)+1), func(key, value []byte) (bool, error) {
		if at := indexPosOf(key); at.sequence < j.shared || !j.reflects(f.a.Live, at.since) {
			return true, nil
		}
		if more = len(ids) == maxForget; !more {
			ids = append(ids, string(value))
		}
		return !more, nil
	})
	if err != nil || len(ids) == 0 {
		return c.Result(), err
	}
	c.Revise()
	for _, id := range ids {
		if err := c.forget(&j, id); err != nil {
			return table.Result{}, err
		}
	}
	c.putJournal(j.number, j.journalRecord)
	res := c.Result()
	res.Pruned, res.More = uint64(len(ids)), more
	return res, nil
}

// forget removes a finished effect. The caller must store the journal.
func (c Journals) forget(j *journalLink, id string) error {
	e, err := c.indexed(j.number, id)
	if err != nil {
		return err
	}
	j.count, j.bytes = j.count-1, j.bytes-e.size
	c.Drop(effectKey(j.number, journalEffect, id))
	c.dropResult(j.number, id, e.size)
	c.Drop(e.indexKey(j.number))
	return nil
}
