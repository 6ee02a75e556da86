// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package stream

import (
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/queue"
	"github.com/hawserdb/hawser/fsm/quota"
	"github.com/hawserdb/hawser/fsm/table"
)

// These limits are part of [table.Level4] and must not change.
const (
	// maxBytes limits the stored events of one stream.
	maxBytes = 64 << 20
	// maxAppends limits the appends to one stream per second.
	maxAppends = 200
	// maxWriters is the number of recent writers for which a stream can recognize a retried append.
	maxWriters = 16
	// maxTTL limits the lifetime of an event.
	maxTTL = 366 * 24 * time.Hour
)

const opAppend = "append to stream"

// Append adds events to an agent's stream. Result.Number is the number of the stream's newest
// event. Result.Begun is set if the command contains the first output chunk of a step's attempt, or
// the first chunk after the stream was idle.
type Append struct {
	Agent hawser.AgentID
	// Fence is the token of the writer's claim, or 0.
	Fence uint64
	// Writer and Sequence identify the request. The command does nothing if the stream has seen the
	// same or a higher sequence number from the writer.
	Writer   [16]byte
	Sequence uint64
	// TTL replaces the lifetime of the stream's events.
	TTL time.Duration
	// Close ends the stream after the events in Entries have been appended.
	Close bool
	// Entries holds values that the proposing node has validated as JSON without line breaks.
	Entries []hawser.StreamEntry
}

// Fields implements [table.Record].
func (c *Append) Fields(f *table.Fields) {
	f.Agent(&c.Agent)
	f.Uint(&c.Fence, &c.Sequence)
	f.Raw(c.Writer[:])
	f.Int((*int64)(&c.TTL))
	f.Bool(&c.Close)
	for i := range table.Items(f, 5, &c.Entries) {
		e := &c.Entries[i]
		f.String(&e.Step, &e.Attempt)
		f.Bool(&e.Reset, &e.Commit)
		valuesFields(f, &e.Values)
	}
}

// Traits implements fsm.Treated.
func (c *Append) Traits() table.Traits {
	size := c.growth()
	return table.Traits{Bytes: size, Grows: size > 0}
}

// growth returns the number of bytes of the append that count against limits. Entries that reset a
// step do not count, so that a writer can always withdraw its output.
func (c *Append) growth() (size int) {
	for i := range c.Entries {
		if e := &c.Entries[i]; !e.Reset {
			size += e.Size() + len(e.Values)
		}
	}
	return size
}

func (c *Append) isValid() bool {
	lacksAttempt := func(e hawser.StreamEntry) bool { return len(e.Values) > 0 && e.Attempt == "" }
	return table.ValidAgent(c.Agent) && c.TTL > 0 && c.TTL <= maxTTL && !slices.ContainsFunc(c.Entries, lacksAttempt)
}

// Apply appends the entries. It checks, in this order: fields, retry, fence, agent, rate and size.
func (c *Append) Apply(tx *table.Tx) (table.Result, error) {
	if !c.isValid() {
		return tx.Refuse(table.Invalid(opAppend, "invalid agent name, TTL or entry"))
	}
	s, err := records.Get(tx, c.Agent)
	if err != nil {
		return table.Result{}, err
	}
	res := tx.Result()
	if slices.ContainsFunc(s.writers, func(w writer) bool { return w.id == c.Writer && w.sequence >= c.Sequence }) {
		res.Number, res.Repeated = s.last, true
		return res, nil
	}
	a, err := tx.Agent(c.Agent)
	if err != nil {
		return table.Result{}, err
	}
	head, err := headOf(tx, a)
	if err != nil {
		return table.Result{}, err
	}
	hasChunks := slices.ContainsFunc(c.Entries, func(e hawser.StreamEntry) bool { return len(e.Values) > 0 })
	if refusal, err := c.checkWriter(tx, a, head, hasChunks); err != nil || refusal != nil {
		return tx.RefuseOr(refusal, err)
	}
	if !s.Exists() && !hasChunks && !c.Close {
		return res, nil
	}
	if refusal, err := c.checkLimits(tx, s); err != nil || refusal != nil {
		return tx.RefuseOr(refusal, err)
	}
	if err := s.create(tx); err != nil {
		return table.Result{}, err
	}
	if err := s.evict(tx, uint64(c.growth())); err != nil {
		return table.Result{}, err
	}
	wasIdle := tx.State.Time-s.window >= int64(2*time.Second)
	c.register(s, tx.State.Time, a.Epoch)
	w := &edit{tx: tx, stream: s, agent: a}
	for i := range c.Entries {
		if err := w.apply(&c.Entries[i]); err != nil {
			return table.Result{}, err
		}
	}
	if hasChunks && head != nil && queue.IsFinished(head, tx.State.Level) {
		s.rerunOf = head.Number
	}
	s.isClosed = c.Close || s.isClosed && !hasChunks
	if s.isClosed && s.due == 0 { // schedule an expiry, so that Expire removes the stream's record if the agent never gets a version
		s.schedule(tx, tx.State.Time+s.ttl)
	}
	res.Number, res.Begun = s.last, w.beginsAttempt || wasIdle && hasChunks
	res.Output, err = s.store(tx, w.runs)
	return res, err
}

// checkWriter rejects an append if the writer no longer owns the agent, or if the agent does not
// exist. It also rejects output for a finished agent, unless the writer has claimed the agent
// afterwards to run it again.
func (c *Append) checkWriter(tx *table.Tx, a *table.Agent, head *table.VersionRecord, hasChunks bool) (refusal, err error) {
	claims := claim.Claims{Tx: tx}
	if _, refusal, err := claims.Authorise(opAppend, a, claim.Authority{Fence: c.Fence}); err != nil || refusal != nil {
		return refusal, err
	}
	switch {
	case head == nil && c.Fence == 0:
		return table.NotFound(opAppend, c.Agent, "there is no such agent; save or claim it first"), nil
	case head == nil || !hasChunks || !queue.IsFinished(head, tx.State.Level):
		return nil, nil
	}
	// A version that was saved without a fence has no epoch, so the times are compared too.
	owner, err := claims.Owner(a)
	if err != nil || owner != nil && owner.Number != head.Epoch && owner.Since >= head.Created {
		return nil, err
	}
	return hawser.Errorf(hawser.CodeRefused, opAppend, c.Agent.String(), "the agent has finished, so its stream has ended; claim the agent to run it again"), nil
}

func (c *Append) checkLimits(tx *table.Tx, s *record) (refusal, err error) {
	size := uint64(c.growth())
	switch {
	case s.appends >= maxAppends && tx.State.Time-s.window < int64(time.Second):
		return hawser.Errorf(hawser.CodeOverloaded, opAppend, c.Agent.String(),
			"the stream has reached its limit of %d appends per second; send more values in each append", maxAppends), nil
	case size == 0:
		return nil, nil
	case s.bytes+size > maxBytes && tx.State.Level < table.Level11: // later levels evict
		return hawser.Errorf(hawser.CodeStorageFull, opAppend, c.Agent.String(),
			"the stream has reached its limit of %d MiB; stream less, or let its events expire sooner", maxBytes>>20), nil
	}
	return quota.CheckStream(tx, opAppend, c.Agent, size)
}

// register counts the append toward the stream's rate limit, and remembers its writer and sequence
// number so that a retry is recognized.
func (c *Append) register(s *record, now int64, epoch uint64) {
	if now-s.window >= int64(time.Second) {
		s.window, s.appends = now, 0
	}
	if s.writersEpoch != epoch { // forget the writers of earlier claims; the fence already rejects their retries
		s.writers, s.writersEpoch = nil, epoch
	}
	s.writers = slices.DeleteFunc(s.writers, func(w writer) bool { return w.id == c.Writer })
	s.writers = append(s.writers[max(len(s.writers)+1-maxWriters, 0):], writer{c.Writer, c.Sequence})
	s.ttl, s.appends, s.Changed = int64(c.TTL), s.appends+1, true
}

// headOf returns the agent's newest version, or nil if it has none.
func headOf(tx *table.Tx, a *table.Agent) (*table.VersionRecord, error) {
	if a.Live == 0 {
		return nil, nil //nolint:nilnil // nil means no version, as documented
	}
	head, err := tx.Record(a.ID, a.Live)
	if err != nil || head == nil {
		return nil, table.DamagedOr(err, "record", a.ID, a.Live)
	}
	return head, nil
}
