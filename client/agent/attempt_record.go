// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"errors"
	"slices"
	"sync"

	"github.com/hawserdb/hawser"
)

// The limits of an [attemptRecord], and of the agents in [attemptRecords].
const (
	maxKeptTxns      = 100_000
	maxForgottenTxns = 1000
	maxRecords       = 1000
)

// txnKey identifies a transaction in every attempt of a step.
type txnKey struct {
	id, scope  string
	digest     hawser.Hash
	occurrence uint64
}

// anyOccurrence returns the key that all equal transactions share.
func (k txnKey) anyOccurrence() txnKey {
	k.occurrence = 0
	return k
}

// recordedTxn is a transaction that an attempt has sent. The mutex of its [attemptRecord] guards it.
type recordedTxn struct {
	// agents is sorted.
	agents     []string
	isInEffect bool
	// first and last are the first and the last attempt that has sent the transaction.
	first, last int
	// commit is the id of the commit, once it is known.
	commit string
	// hasFailed is set if the transaction has certainly not committed.
	hasFailed bool
}

// attemptRecord remembers the transactions of a step's attempts, so that a repeat after a conflict does not
// pay again. Such a repeat must not send a new transaction that
//
//   - has the participants of an owed commit that the repeat has not reached, or
//   - equals an earlier attempt's commit that a save has made the cluster forget.
//
// The record ends when the step succeeds. It is safe for concurrent use.
type attemptRecord struct {
	mu      sync.Mutex
	attempt int
	// conflict is the step's latest conflict, or nil.
	conflict *conflictError
	// kept holds the transactions since the last save. forgotten holds the first ones before that save, by
	// [txnKey.anyOccurrence].
	kept, forgotten map[txnKey]*recordedTxn
	// owed holds the transactions that a repeat must reach, until it saves a change of the conflict's path.
	owed []*recordedTxn
	// hasProgress is set once the running attempt has made a new commit or a save.
	hasProgress bool

	// head is the agent's version at the end of the step's last ownership, and cause is the cause of its
	// last attempt.
	head  uint64
	cause stepCause
}

// beginAttempt records that the step starts from the saved state.
func (r *attemptRecord) beginAttempt(cause stepCause) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.attempt++
	r.hasProgress = false
	r.cause = cause
}

// admit records a transaction before it is sent. If the transaction must not be sent, admit returns the
// conflict that has caused the repeat. Otherwise the caller must pass the outcome to end. isRepeat reports
// whether the transaction is known to have committed.
func (r *attemptRecord) admit(key txnKey, txn *recordedTxn) (end func(hawser.TxnInfo, error), isRepeat bool, refusal *conflictError) {
	r.mu.Lock()
	defer r.mu.Unlock()
	known := r.kept[key]
	if known == nil && key.id != "" { // no save forgets a commit with an id
		known = r.forgotten[key]
	}
	if known == nil && r.mayPayAgain(key, txn.agents) {
		return nil, false, r.conflict
	}
	mayHaveCommitted := known != nil && !known.hasFailed
	if known != nil {
		txn = known
	}
	if !mayHaveCommitted {
		txn.first = r.attempt
	}
	txn.last = r.attempt
	txn.hasFailed = false
	if r.kept == nil {
		r.kept = map[txnKey]*recordedTxn{}
	}
	if len(r.kept) < maxKeptTxns {
		r.kept[key] = txn
	}
	return func(info hawser.TxnInfo, err error) { r.end(txn, mayHaveCommitted, info, err) }, txn.commit != "", nil
}

func (r *attemptRecord) end(txn *recordedTxn, mayHaveCommitted bool, info hawser.TxnInfo, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err == nil {
		txn.commit = info.ID.ID
		r.hasProgress = r.hasProgress || !info.Repeated
	}
	_, isUnknown := errors.AsType[*hawser.UnknownTxnError](err)
	hasNotBegun := !isUnknown && !mayHaveCommitted
	txn.hasFailed = txn.commit == "" && (hasNotBegun || errors.Is(err, hawser.ErrTxnAborted))
}

// mayPayAgain reports whether a new transaction may repeat a commit of an earlier attempt.
func (r *attemptRecord) mayPayAgain(key txnKey, agents []string) bool {
	if equal := r.forgotten[key.anyOccurrence()]; equal != nil && !equal.hasFailed && equal.first < r.attempt {
		return true
	}
	return slices.ContainsFunc(r.owed, func(txn *recordedTxn) bool { return r.isUnreached(txn) && slices.Equal(txn.agents, agents) })
}

func (r *attemptRecord) isUnreached(txn *recordedTxn) bool {
	return !txn.hasFailed && txn.last < r.attempt
}

// saved records a save that has made the cluster forget the commits.
func (r *attemptRecord) saved(resolvesConflict bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.hasProgress = true
	r.owed = slices.DeleteFunc(r.owed, func(txn *recordedTxn) bool { return resolvesConflict || !r.isUnreached(txn) })
	for key, txn := range r.kept {
		if txn.hasFailed || len(r.forgotten) == maxForgottenTxns {
			continue
		}
		if equal := r.forgotten[key.anyOccurrence()]; equal != nil && !equal.hasFailed && equal.first < txn.first {
			continue
		}
		if r.forgotten == nil {
			r.forgotten = map[txnKey]*recordedTxn{}
		}
		r.forgotten[key.anyOccurrence()] = txn
	}
	r.kept = nil
}

// conflicted records that the running attempt has ended in a conflict, and reports whether it has made
// progress. A correct repeat skips the commits of completed effects, and may skip those before a save. Such a
// commit is therefore owed only if it has caused the conflict.
func (r *attemptRecord) conflicted(c *conflictError) (hasProgress bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.conflict = c
	r.owed = slices.DeleteFunc(r.owed, func(txn *recordedTxn) bool { return !r.isUnreached(txn) })
	for _, txn := range r.kept {
		if txn.last == r.attempt && (!txn.isInEffect || txn.commit == c.Txn) {
			r.owed = append(r.owed, txn)
		}
	}
	for _, txn := range r.forgotten {
		if txn.commit == c.Txn {
			r.owed = append(r.owed, txn)
		}
	}
	return r.hasProgress
}

// owedConflict returns the step's latest conflict if the running attempt has not reached an owed commit, and
// otherwise nil.
func (r *attemptRecord) owedConflict() *conflictError {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.ContainsFunc(r.owed, r.isUnreached) {
		return nil
	}
	return r.conflict
}

// suspend records that an ownership has ended at the given version.
func (r *attemptRecord) suspend(head uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.head = head
}

// isResumedBy reports whether a new ownership continues the record's step. If the agent has changed, another
// process may have completed that step, unless its cause is still pending.
func (r *attemptRecord) isResumedBy(head uint64, cause stepCause) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return head == r.head || (cause != stepCause{} && cause == r.cause)
}

// stepCause is the wake time or the message for which a served step runs. It is zero for other steps.
type stepCause struct {
	wake    float64
	message uint64
}

// cause returns the cause of the next step. The receiver may be nil.
func (a *activation) cause() stepCause {
	switch {
	case a == nil:
		return stepCause{}
	case a.isWoken:
		return stepCause{wake: a.handled}
	case len(a.inbox) > 0:
		return stepCause{message: a.inbox[0].Number}
	}
	return stepCause{}
}

// attemptRecords keeps the records of the steps that have had a conflict and have not succeeded, across the
// ownerships of their agents. The zero value is ready to use. It is safe for concurrent use.
type attemptRecords struct {
	mu     sync.Mutex
	byName map[string]*attemptRecord
}

// get returns an agent's record, or nil.
func (s *attemptRecords) get(name string) *attemptRecord {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.byName[name]
}

// put stores an agent's record. At the limit, it drops the record of an arbitrary agent.
func (s *attemptRecords) put(name string, r *attemptRecord) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byName == nil {
		s.byName = map[string]*attemptRecord{}
	}
	delete(s.byName, name)
	for other := range s.byName {
		if len(s.byName) < maxRecords {
			break
		}
		delete(s.byName, other)
	}
	s.byName[name] = r
}

func (s *attemptRecords) remove(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.byName, name)
}
