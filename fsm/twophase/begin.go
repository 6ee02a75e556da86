// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package twophase

import (
	"crypto/sha256"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/queue"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/txn"
)

const opBegin = "begin transaction"

// BeginTxn begins a transaction and adds it to the queue of every participant. It is idempotent. See
// [BeginTxn.answerRepeat] for requests with an ID that was used before.
type BeginTxn struct {
	ID           hawser.TxnID
	Participants []TxnTask
	// Manual disables the automatic commit when all participants have voted yes. The initiator then
	// decides with [DecideTxn].
	Manual bool
	// Deadline is machine time in Unix nanoseconds. It is fixed at the first attempt, so that a
	// retry after the deadline is rejected.
	Deadline   int64
	Generation uint64
	// Once lets the ID commit at most once, whatever the deadlines of its requests. It needs
	// [table.Level7].
	Once bool
	// Deduplicate answers the request with the ID's newest commit that no rollback has undone, while the log
	// has it. Unlike Once, it protects no entry of the log. It needs [table.Level11].
	Deduplicate bool
	// Step, if not nil, lets the transaction commit once in all repeats of a step. It excludes Once and
	// Deduplicate, and needs [table.Level11].
	Step *StepCall
	// Arrival is what the leader has noted when the request arrived. It needs [table.Level11].
	Arrival Arrival
}

// TxnTask names a participant and the payload that the transaction sends to it.
type TxnTask struct {
	Agent   hawser.AgentID
	Payload []byte
}

// Fields implements [table.Record]. A negative deadline has simply passed, and does not make the
// entry malformed.
func (b *BeginTxn) Fields(f *table.Fields) {
	f.Txn(&b.ID)
	hasStep := b.Step != nil
	hasArrival := !b.Arrival.isZero()
	table.Flags(f, &b.Manual, &b.Once, &b.Deduplicate, &hasStep, &hasArrival)
	if hasArrival {
		b.Arrival.Fields(f)
	}
	if hasStep {
		if f.Decoding() {
			b.Step = new(StepCall)
		}
		b.Step.Fields(f)
	}
	f.Int(&b.Deadline)
	f.Uint(&b.Generation)
	for i := range table.Items(f, 3, &b.Participants) {
		f.Agent(&b.Participants[i].Agent)
		f.Bytes(&b.Participants[i].Payload)
	}
}

// FieldLevel returns the feature level of the newest field that is set.
func (b *BeginTxn) FieldLevel() uint32 {
	if b.Deduplicate || b.Step != nil || !b.Arrival.isZero() {
		return table.Level11
	}
	return level7If(b.Once)
}

// Traits implements fsm.Treated.
func (b *BeginTxn) Traits() table.Traits {
	t := table.Traits{Grows: true}
	for _, p := range b.Participants {
		t.Bytes += len(p.Payload)
	}
	return t
}

func (b *BeginTxn) check() error {
	if !validTxn(b.ID) {
		return table.Invalid(opBegin, "invalid transaction id")
	}
	if !b.Arrival.isValid(len(b.Participants)) {
		return hawser.Errorf(hawser.CodeInvalid, opBegin, b.ID.String(), "invalid arrival")
	}
	if s := b.Step; s != nil {
		_, epoch := hawser.SplitToken(s.Fence)
		if !table.ValidAgent(s.Agent) || epoch == 0 || b.isKeyedByID() {
			return hawser.Errorf(hawser.CodeInvalid, opBegin, b.ID.String(), "invalid step")
		}
	}
	size := 0
	for _, p := range b.Participants {
		if !table.ValidAgent(p.Agent) {
			return hawser.Errorf(hawser.CodeInvalid, opBegin, b.ID.String(), "invalid participant name")
		}
		size += len(p.Payload)
	}
	if size > maxTxnPayload {
		return hawser.Errorf(hawser.CodeTooLarge, opBegin, b.ID.String(), "the payloads have %d bytes, the limit is %d", size, maxTxnPayload)
	}
	return nil
}

// digest returns a hash that distinguishes a retry from a different transaction with the same ID.
func (b *BeginTxn) digest() hawser.Hash {
	return sha256.Sum256(table.Encode(nil, &BeginTxn{ID: b.ID, Participants: b.Participants, Manual: b.Manual, Deadline: b.Deadline}))
}

// Apply begins a transaction. It checks, in this order: fields, generation, retry, step, deadline,
// that the participants exist, and limits. It logs an abort instead if the transaction has ended since
// its [Arrival].
func (b *BeginTxn) Apply(tx *table.Tx) (table.Result, error) {
	c := Of(tx)
	begun, res, isAnswered, err := b.screen(c, nil)
	if isAnswered || err != nil {
		return res, err
	}
	if err := begun.takeID(c); err != nil {
		return table.Result{}, err
	}
	return c.begun(b, begun.TxnRecord)
}

// newTxn is a transaction whose request has passed all checks. Nothing of it is stored yet.
type newTxn struct {
	table.TxnRecord
	// usesPermit is set if a permit lets the ID commit once more.
	usesPermit bool
}

// screen makes the checks of [BeginTxn.Apply]. It returns either a new transaction, or the command's result.
// An abort gets the given notes.
func (b *BeginTxn) screen(c Txns, notes []Note) (t newTxn, res table.Result, isAnswered bool, err error) {
	refuse := func(refusal, err error) (newTxn, table.Result, bool, error) {
		res, err := c.RefuseOr(refusal, err)
		return newTxn{}, res, true, err
	}
	if err := b.check(); err != nil {
		return refuse(err, nil)
	}
	if g := b.Generation; g != 0 && g != c.State.Generation {
		return refuse(table.OtherGeneration(opBegin, b.ID.String(), g, c.State.Generation), nil)
	}
	if t, res, isAnswered, err = b.answerEarlier(c); isAnswered || err != nil {
		return t, res, true, err
	}
	var refusal error
	if t.Txn, refusal = b.begin(b.Arrival.begunAt(c.State.Time)); refusal != nil {
		return refuse(refusal, nil)
	}
	t.Versions = make([]uint64, len(b.Participants))
	end, err := b.endSinceArrival(c)
	if err != nil {
		return refuse(nil, err)
	}
	if end != nil {
		res, err = c.abortNew(&t, end, notes)
		return t, res, true, err
	}
	if refusal, err = c.admit(b); err != nil || refusal != nil {
		return refuse(refusal, err)
	}
	return t, res, false, nil
}

// answerEarlier answers a request that repeats an earlier transaction of its ID or its step. Otherwise it
// returns the parts of the new transaction that identify the request.
func (b *BeginTxn) answerEarlier(c Txns) (t newTxn, res table.Result, isAnswered bool, err error) {
	live, err := c.Txn(b.ID)
	if err == nil && live != nil && (b.isKeyedByID() || live.Digest == b.digest()) {
		_, err = c.Step(live, txn.Expire{})
	}
	if err != nil {
		return t, res, true, err
	}
	used, err := c.usesOf(b.ID)
	if err != nil {
		return t, res, true, err
	}
	t.TxnRecord = b.newRecord(c.State.Level, used)
	if res, isAnswered, err = b.answerUndone(c, &t.TxnRecord, &used); isAnswered || err != nil {
		return t, res, true, err
	}
	if res, isAnswered, err = b.answerRepeat(c, &t.TxnRecord, used); isAnswered || err != nil {
		return t, res, true, err
	}
	if t.usesPermit = used.isPermitted; t.usesPermit {
		t.Repeat.Once = b.Once || used.commit.Repeat.Once // the permit covers one commit, whoever asks
	}
	if b.Step == nil {
		return t, res, false, nil
	}
	t.Step = b.Origin()
	res, isAnswered, err = b.answerStep(c, t.Step)
	return t, res, isAnswered, err
}

// takeID makes t the newest attempt of its step and of its ID.
func (t *newTxn) takeID(c Txns) error {
	if t.usesPermit {
		c.Drop(pastKey(t.ID)) // see [Txns.Past]
	}
	if t.Step.IsZero() {
		return nil
	}
	return c.abortEarlier(t.Step)
}

// begin calls txn.Begin for the request.
func (b *BeginTxn) begin(now int64) (txn.Txn, error) {
	agents := make([]hawser.AgentID, len(b.Participants))
	for i, p := range b.Participants {
		agents[i] = p.Agent
	}
	return txn.Begin(b.ID, agents, b.Manual, b.Deadline, now)
}

// admit refuses a transaction if an agent cannot take part, or if a limit is reached.
func (c Txns) admit(b *BeginTxn) (refusal, err error) {
	tally, err := c.counters(b.ID.Namespace)
	if err != nil {
		return nil, err
	}
	if tally.open >= maxOpenTxns {
		return hawser.Errorf(hawser.CodeOverloaded, opBegin, b.ID.String(), "the namespace has reached its limit of %d unfinished transactions", tally.open), nil
	}
	for _, p := range b.Participants {
		a, err := c.Agent(p.Agent)
		if err != nil {
			return nil, err
		}
		switch {
		case a.Live == 0 && !a.Busy:
			return table.NotFound(opBegin, p.Agent, "there is no such agent, so it cannot be a participant"), nil
		case a.Queued >= maxQueued:
			return hawser.Errorf(hawser.CodeOverloaded, opBegin, b.ID.String(), "%d transactions are already queued for agent %q", a.Queued, p.Agent), nil
		}
	}
	log, err := c.Log(b.ID.Namespace)
	if err == nil && b.Once && log.IsFull() {
		refusal = hawser.Errorf(hawser.CodeStorageFull, opBegin, b.ID.String(),
			`commits that must not be repeated fill the namespace's transaction log (%d bytes); raise its size or shorten its time with "hawser txn log set"`, log.MaxBytes)
	}
	return refusal, err
}

func (c Txns) begun(b *BeginTxn, rec table.TxnRecord) (table.Result, error) {
	c.Revise()
	t, err := table.Txns.Get(c.Tx, b.ID)
	if err != nil {
		return table.Result{}, err
	}
	rec.BegunRev = c.State.Revision
	rec.InMemory = b.Arrival.InMemory
	t.TxnRecord, t.Changed = rec, true
	for i, p := range b.Participants {
		a, err := c.Agent(p.Agent)
		if err != nil {
			return table.Result{}, err
		}
		if a.Queued == 0 {
			a.Turn = t.BegunRev
		}
		a.Queued, a.Changed = a.Queued+1, true
		queue.TouchParticipant(c.Tx, a)
		if err := c.markIfDeleted(a); err != nil {
			return table.Result{}, err
		}
		c.Review(table.Review{ID: a.ID})
		c.PutListed(queueKey(p.Agent, t.BegunRev), []byte(b.ID.ID))
		if len(p.Payload) > 0 {
			c.Key = payloadKey(c.Key[:0], b.ID, uint32(i))
			c.Set(c.Key, p.Payload)
		}
		c.Emit(hawser.Event{Kind: hawser.EventTxnBegun, Name: p.Agent, Txn: b.ID.ID})
	}
	c.PutListed(dueKey(t.Deadline, t.ID), []byte{table.StoredFormat})
	if err := c.addToStep(t.Step, t); err != nil {
		return table.Result{}, err
	}
	return c.txnResult(t), c.addToCounters(b.ID.Namespace, 1, 0)
}

// txnResult returns a result that describes transaction t.
func (c Txns) txnResult(t *table.Txn) table.Result {
	res := c.Result()
	info := txnInfo(&t.TxnRecord)
	res.Txn = &info
	return res
}
