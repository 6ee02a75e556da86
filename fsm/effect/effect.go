// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package effect

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/table"
)

// find returns an effect as the agent sees it, or nil if it was never begun. inherited is set if
// the effect is in another agent's journal.
func (f *Effects) find(id string) (e *effectRecord, inherited bool, err error) {
	e, depth, err := f.c.find(f.links, id)
	return e, depth > 0, err
}

// own returns the agent's own journal, creating it if necessary.
func (f *Effects) own() (*journalLink, error) {
	if len(f.links) > 0 {
		return &f.links[0], nil
	}
	number, err := f.c.newJournal()
	if err != nil {
		return nil, err
	}
	f.a.Journal, f.a.Changed = number, true
	f.links = []journalLink{{number: number, journalRecord: &journalRecord{owned: true, next: 1}, below: 1<<64 - 1, at: f.a.Live}}
	return &f.links[0], nil
}

// newJournal allocates a journal number. Journal numbers are never reused.
func (c Journals) newJournal() (uint64, error) {
	newest, err := c.newestJournal()
	if err != nil {
		return 0, err
	}
	c.Put(journalsKey(), binary.AppendUvarint(nil, newest+1))
	return newest + 1, nil
}

// newestJournal returns the number of the newest journal, 0 if there never was one.
func (c Journals) newestJournal() (number uint64, err error) {
	value, err := c.Get(journalsKey())
	if err != nil || value == nil {
		return 0, err
	}
	f := table.Decoder(value)
	if f.Uint(&number); f.End() != nil {
		return 0, table.Damaged("journal counter", table.ErrMalformed)
	}
	return number, nil
}

func (c Journals) putJournal(number uint64, j *journalRecord) {
	c.PutListed(journalKey(number), table.Encode(nil, j))
}

// put writes effect e to the agent's own journal. before is the record that e replaces, or nil.
// result is the effect's result if the effect is done.
func (f *Effects) put(id string, before *effectRecord, e effectRecord, result []byte) error {
	j, err := f.own()
	if err != nil {
		return err
	}
	if before == nil {
		e.sequence = j.next
		j.next, j.count = j.next+1, j.count+1
	} else {
		e.sequence = before.sequence
		f.c.Drop(before.indexKey(j.number))
		if j.bytes -= before.size; !before.state.Finished() {
			j.open--
		}
	}
	e.revision = f.c.State.Revision
	result = f.c.storedResult(j.journalRecord, &e, result)
	if e.state.Finished() {
		if err := f.c.dropPieces(j, id); err != nil {
			return err
		}
	}
	e.size = uint64(len(result))
	if isChunked(e.size) {
		e.digest = hawser.Hash{}
	}
	if e.size > 0 {
		f.c.putResult(j.number, id, result)
	} else if before != nil && before.size > 0 {
		f.c.dropResult(j.number, id, before.size)
	}
	if j.bytes += e.size; !e.state.Finished() {
		j.open++
	}
	j.last = max(j.last, e.since)
	f.c.PutListed(effectKey(j.number, journalEffect, id), table.Encode(nil, &e))
	f.c.PutListed(e.indexKey(j.number), []byte(id))
	f.c.putJournal(j.number, j.journalRecord)
	return nil
}

// before returns the record that would be overwritten by storing the effect in the agent's own
// journal. That record is e, unless e is inherited from another journal, in which case before
// returns nil.
func before(e *effectRecord, inherited bool) *effectRecord {
	if inherited {
		return nil
	}
	return e
}

// checkCapacity returns an error if the journal is full. It applies only below [table.Level3].
func (f *Effects) checkCapacity(id string) error {
	const advice = "finish the upgrade: journals are trimmed automatically once all nodes run the new version"
	j := f.links[0]
	full := hawser.CodeRefused
	if j.open > 0 { // the error is retryable, because finishing the open effects may free space
		full = hawser.CodeOverloaded
	}
	switch reserved := j.bytes + j.inheritedBytes + (j.open+1)*maxEffectResult; {
	case j.count+j.inherited >= maxEffects:
		return effectError(hawser.CodeRefused, "begin effect", f.a.ID, id,
			"the journal has reached its limit of %d effects; %s", j.count+j.inherited, advice)
	case reserved > maxEffectResults:
		return effectError(full, "begin effect", f.a.ID, id,
			"the journal has no space for more results (%d bytes are reserved for each of %d open effects); %s",
			maxEffectResult, j.open, advice)
	}
	return nil
}

// effectKeyOf returns the idempotency key of an effect, by which the called service recognises a
// retry. The key depends on no stored record, so an effect that a restore has lost gets the same key
// again.
func (c Journals) effectKeyOf(agent hawser.AgentID, id string) string {
	origin := c.State.KeyOrigin()
	h := sha256.New()
	h.Write(origin[:])
	for _, part := range [...]string{agent.Namespace, agent.Name, id} {
		h.Write(append([]byte(part), 0))
	}
	return "hawser-" + hex.EncodeToString(h.Sum(nil)[:16])
}

// outcome describes the outcome of an effect.
type outcome struct {
	failed bool
	reason string
	result []byte
	// whole is the digest of the effect's complete result if the field result holds only a piece of
	// it. Otherwise whole is zero.
	whole hawser.Hash
	// version is the number of the version that was saved together with the effect's outcome, or 0.
	// resolved is set if the outcome was recorded manually.
	version  uint64
	resolved bool
}

func (d *outcome) state() hawser.EffectState {
	if d.failed {
		return hawser.EffectFailed
	}
	return hawser.EffectDone
}

// digest returns the SHA-256 of the effect's whole result, even if d holds only a piece of the
// result.
func (d *outcome) digest() hawser.Hash {
	if d.failed || d.whole != (hawser.Hash{}) {
		return d.whole
	}
	return sha256.Sum256(d.result)
}

// is reports whether effect e finished with the same state and result digest as outcome d.
func (d *outcome) is(e *effectRecord) bool { return e.state == d.state() && e.digest == d.digest() }

// repeats reports whether d is the outcome already recorded for e. A dropped result cannot be
// compared, so it matches any result.
func (c Journals) repeats(d outcome, e *effectRecord) bool {
	return d.is(e) || c.State.Level >= table.Level3 && e.isGone() && !d.failed
}

// finish records the outcome of an effect.
func (f *Effects) finish(id string, e *effectRecord, inherited bool, d outcome) error {
	next := *e
	next.state, next.version, next.finished = d.state(), d.version, f.c.State.Time
	next.reason, next.resolved, next.digest = d.reason, d.resolved, d.digest()
	if next.since = d.version; d.version == 0 {
		var err error
		if next.since, err = f.sinceNow(); err != nil {
			return err
		}
	}
	return f.put(id, before(e, inherited), next, d.result)
}

// sinceNow returns the number of the first version that can include the outcome of an effect that
// finishes now. That is normally the agent's next version. If a transaction vote has already staged
// the next version, that state predates the outcome, so sinceNow returns the number after it. If
// the transaction then aborts, restores report the outcome for one more version than necessary.
func (f *Effects) sinceNow() (uint64, error) {
	if !f.a.Locked {
		return f.a.Head + 1, nil
	}
	staged, err := f.c.StagedBy(f.a.ID)
	if err != nil || staged.Version == nil {
		return f.a.Head + 1, err
	}
	return staged.Version.Number + 1, nil
}

// event emits an event about an effect.
func (f *Effects) event(kind hawser.EventKind, id string, number uint64, instance, reason string, epoch uint64) {
	e := hawser.Event{Kind: kind, Name: f.a.ID, Effect: id, Number: number, Instance: instance, Reason: reason}
	if epoch != 0 {
		e.Token = f.c.Token(epoch)
	}
	f.c.Emit(e)
}

// ended emits the event for a finished effect.
func (f *Effects) ended(id string, d outcome, epoch uint64) {
	reason := ""
	if d.failed {
		reason = "failed"
	}
	f.event(hawser.EventEffectDone, id, d.version, "", reason, epoch)
}

// effectResult returns the result of a command about an effect that exists. It omits a chunked result.
func (f *Effects) effectResult(id string) (table.Result, error) {
	e, depth, err := f.c.find(f.links, id)
	if err != nil {
		return table.Result{}, err
	}
	if e == nil {
		return table.Result{}, table.Damaged("effect "+id, table.ErrMalformed)
	}
	info := e.info(f.a.ID, id, depth > 0)
	if info.Result, err = f.c.inlineResult(f.links[depth].number, id, e); err != nil {
		return table.Result{}, err
	}
	res := f.c.Result()
	res.Effect = &info
	return res, nil
}

func validEffect(id string) bool { return table.ValidPart(id) && len(id) <= maxEffectID }

func effectError(code hawser.Code, op string, agent hawser.AgentID, id, format string, args ...any) error {
	return hawser.Errorf(code, op, agent.String()+" "+id, format, args...)
}

func unknownEffect(op string, agent hawser.AgentID, id string) error {
	return effectError(hawser.CodeNotFound, op, agent, id, "the effect was never begun, or was forgotten")
}

// otherOutcomeError returns the error for an effect that already finished with a different outcome.
func otherOutcomeError(op string, agent hawser.AgentID, id string, e *effectRecord) error {
	return effectError(hawser.CodeRequestMismatch, op, agent, id, "the effect is already %s, with a different result", e.state)
}

// Journals provides access to the effects of agents, in a batch with its pending changes or in a
// view.
type Journals struct{ claim.Claims }

// Effects gives a command access to one agent's effects. Its field links lists the journals that
// the agent reads, starting with the agent's own. The list is empty until the agent has a journal.
type Effects struct {
	c     Journals
	a     *table.Agent
	links []journalLink
}

func (c Journals) of(a *table.Agent) (*Effects, error) {
	links, err := c.links(a.Journal, a.Live)
	return &Effects{c: c, a: a, links: links}, err
}

// authorized returns an agent's effects after checking the generation and then the caller's fence.
func (c Journals) authorized(op string, id hawser.AgentID, by claim.Authority, generation uint64) (f *Effects, epoch uint64, refusal, err error) {
	if generation != 0 && generation != c.State.Generation {
		return nil, 0, table.WrongGeneration(op, id, generation, c.State.Generation), nil
	}
	a, err := c.Agent(id)
	if err != nil {
		return nil, 0, nil, err
	}
	epoch, refusal, err = c.Authorise(op, a, by)
	if err != nil || refusal != nil {
		return nil, 0, refusal, err
	}
	f, err = c.of(a)
	return f, epoch, nil, err
}
