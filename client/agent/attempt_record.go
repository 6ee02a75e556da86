// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"sync"

	"github.com/hawserdb/hawser"
)

// maxRecordedTxns limits the outcomes in an [attemptRecord].
const maxRecordedTxns = 100_000

// txnKey identifies a transaction in every attempt of a step.
type txnKey struct {
	id, scope  string
	digest     hawser.Hash
	occurrence uint64
}

// txnOutcome is the result of a step's transaction.
type txnOutcome struct {
	hasCommitted, isRepeated bool
	// isOwn is set if the step's agent is a participant.
	isOwn bool
}

// attemptRecord compares an attempt of a step with the previous attempt, if that has ended in a conflict. It
// is safe for concurrent use.
type attemptRecord struct {
	mu sync.Mutex
	// outcomes reports whether each transaction since the last save has committed. previous holds the outcomes
	// of the previous attempt, until the first save.
	outcomes, previous map[txnKey]bool
	// owed is the number of the previous attempt's commits that this attempt has not got as repeated.
	owed int
	// hasProgress is set after a new commit or a save.
	hasProgress bool
	// hasOwnCommit is set after a new commit with the step's agent. hasExtraCommit is set if such a commit
	// preceded isResolved, and is no retry of a transaction that failed in the previous attempt.
	hasOwnCommit, hasExtraCommit bool
	// isResolved is set once the attempt has saved a change at the place of the previous attempt's conflict.
	isResolved bool
}

// next returns the record for the repeat of the attempt.
func (r *attemptRecord) next() *attemptRecord {
	r.mu.Lock()
	defer r.mu.Unlock()
	next := &attemptRecord{previous: r.outcomes}
	r.outcomes = nil
	if !r.hasOwnCommit {
		return next
	}
	for _, hasCommitted := range next.previous {
		if hasCommitted {
			next.owed++
		}
	}
	next.owed = max(next.owed, 1) // a save may have followed the commit
	return next
}

// hasCommitted reports whether the previous attempt has committed a transaction.
func (r *attemptRecord) hasCommitted(key txnKey) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.previous[key]
}

func (r *attemptRecord) add(key txnKey, o txnOutcome) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.outcomes == nil {
		r.outcomes = map[txnKey]bool{}
	}
	if len(r.outcomes) < maxRecordedTxns {
		r.outcomes[key] = o.hasCommitted
	}
	if !o.hasCommitted {
		return
	}
	if o.isRepeated {
		r.owed--
		return
	}
	r.hasProgress = true
	if o.isOwn {
		hadCommitted, wasTried := r.previous[key]
		isRetry := wasTried && !hadCommitted
		r.hasOwnCommit = true
		r.hasExtraCommit = r.hasExtraCommit || (!isRetry && !r.isResolved)
	}
}

// saved records a save that has made the cluster forget the commits.
func (r *attemptRecord) saved(resolvesConflict bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.outcomes = nil
	r.previous = nil
	r.isResolved = r.isResolved || resolvesConflict
	r.hasProgress = true
}

// isOwing reports whether the attempt could still diverge from the previous one.
func (r *attemptRecord) isOwing() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.owed > 0 && !r.isResolved
}

// hasProgressed reports whether the attempt has made a new commit or a save.
func (r *attemptRecord) hasProgressed() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.hasProgress
}

// hasDiverged reports whether the attempt has committed another transaction in place of one of the previous
// attempt. If both attempts conflict with their own commits, every further repeat would commit again.
func (r *attemptRecord) hasDiverged() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.hasExtraCommit && r.owed > 0
}
