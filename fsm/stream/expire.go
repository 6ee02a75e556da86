// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package stream

import (
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// These limits are part of [table.Level4] and must not change.
const (
	// MaxExpired is the max number of streams in one [Expire].
	MaxExpired = 64
	// expireBudget limits the work of one [Expire], in bytes. Each stored batch of events that the
	// command removes counts as its size plus batchCost.
	expireBudget, batchCost = 2 << 20, 2 << 10
	// expireRounds is the max number of times per TTL that the events of a stream are expired.
	expireRounds = 32
)

// Due returns up to [MaxExpired] agents whose streams need an [Expire] at the time now.
func Due(view *table.Tx, now time.Time) (ids []hawser.AgentID, err error) {
	err = view.Scan(duePrefix(), dueKey(now.UnixNano(), hawser.AgentID{}), func(key, _ []byte) (bool, error) {
		// The key has an 8-byte time before the agent's name. Skip only 7 bytes of it, because
		// SplitAgentKey ignores the first byte of its argument.
		id, ok := table.SplitAgentKey(key[min(len(duePrefix())+7, len(key)):])
		if !ok {
			return false, table.Damaged("expiry index of streams", table.ErrMalformed)
		}
		ids = append(ids, id)
		return len(ids) < MaxExpired, nil
	})
	return ids, err
}

// Expire removes the events that are older than their stream's TTL. Result.More is set if the
// command has reached a limit, so that more events may be due.
type Expire struct{ Agents []hawser.AgentID }

// Fields implements [table.Record].
func (c *Expire) Fields(f *table.Fields) {
	for i := range table.Items(f, 2, &c.Agents) {
		f.Agent(&c.Agents[i])
	}
}

// Apply removes a bounded number of events. It skips streams that are not due.
func (c *Expire) Apply(tx *table.Tx) (table.Result, error) {
	budget := expireBudget
	for _, id := range c.Agents[:min(len(c.Agents), MaxExpired)] {
		if budget <= 0 || !table.ValidAgent(id) {
			continue
		}
		s, err := records.Get(tx, id)
		if err == nil && s.due != 0 && s.due <= tx.State.Time {
			err = s.expire(tx, &budget)
		}
		if err != nil {
			return table.Result{}, err
		}
	}
	res := tx.Result()
	res.More = budget <= 0 || len(c.Agents) >= MaxExpired && budget < expireBudget
	return res, nil
}

// expire removes the stream's expired batches of events until the byte budget is used up. It then
// schedules the stream's next expiry.
func (s *record) expire(tx *table.Tx, budget *int) error {
	var old removal
	next, now := int64(0), tx.State.Time
	err := s.scan(tx, s.expired, func(b *batch, last, size uint64) bool {
		if b.time+s.ttl > now {
			next = max(b.time+s.ttl, now+s.ttl/expireRounds)
			return false
		}
		*budget -= old.add(b, last, size)
		return *budget > 0
	})
	if err != nil {
		return err
	}
	if err := s.remove(tx, old); err != nil {
		return err
	}
	switch {
	case s.expired == s.last:
		return s.retire(tx)
	case next != 0:
		s.schedule(tx, next)
	}
	return nil
}

// evict expires the oldest batches early, until size more bytes fit into the stream.
func (s *record) evict(tx *table.Tx, size uint64) error {
	if size == 0 || s.bytes+size <= maxBytes {
		return nil
	}
	var old removal
	err := s.scan(tx, s.expired, func(b *batch, last, batchSize uint64) bool {
		old.add(b, last, batchSize)
		return s.bytes-old.bytes+size > maxBytes
	})
	if err != nil {
		return err
	}
	return s.remove(tx, old)
}

// removal selects the oldest batches of a stream.
type removal struct {
	// batches holds the number of each batch's last event.
	batches []uint64
	steps   []string
	bytes   uint64
}

// add selects the next batch, and returns its cost in the unit of expireBudget.
func (r *removal) add(b *batch, last, size uint64) (cost int) {
	r.batches = append(r.batches, last)
	r.bytes += size
	for _, run := range b.runs {
		if len(r.steps) == 0 || r.steps[len(r.steps)-1] != run.step {
			r.steps = append(r.steps, run.step)
			cost += batchCost
		}
	}
	return cost + int(size) + batchCost
}

// remove deletes the selected batches, and marks their events as expired.
func (s *record) remove(tx *table.Tx, old removal) error {
	for _, last := range old.batches {
		tx.Drop(s.batchKey(last))
		s.expired = last
	}
	if err := s.expireSteps(tx, old.steps); err != nil {
		return err
	}
	return s.resize(tx, s.bytes-old.bytes)
}

// expireSteps deletes the record of each listed step of the stream if all output chunks of that
// step have expired.
func (s *record) expireSteps(tx *table.Tx, steps []string) error {
	for _, name := range steps {
		known, err := s.step(tx, name)
		if err != nil {
			return err
		}
		if known.last != 0 && known.last <= s.expired {
			tx.Drop(s.stepKey(name))
		}
	}
	return nil
}

// retire handles a stream that has no events left. Normally the stream's record is removed when its
// agent is deleted. An agent without a version cannot be deleted, so retire removes the record of
// such an agent once it has no owner.
func (s *record) retire(tx *table.Tx) error {
	a, err := tx.Agent(s.id)
	switch {
	case err != nil:
		return err
	case a.Live != 0:
		s.schedule(tx, 0)
	case a.Busy:
		s.schedule(tx, tx.State.Time+s.ttl)
	default:
		return Erase(tx, a)
	}
	return nil
}
