// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"errors"

	"github.com/hawserdb/hawser"
)

// maxReissues bounds how often one write gets a new request id.
const maxReissues = 3

// writeFunc sends one request under id, with retries. repeat indicates that the id was sent before.
type writeFunc func(ctx context.Context, id hawser.RequestID, repeat bool) (hawser.Version, error)

// write sends a request that creates a version. It uses the id from the options, or else generates
// one, which it replaces when [Agent.shouldReissue] allows that. The caller holds the handle's lock.
func (a *Agent) write(ctx context.Context, kind hawser.RequestKind, o *writeOptions, send writeFunc) (hawser.Version, error) {
	if o.id == nil && o.condition == conditionHandle {
		if err := a.resolvePending(ctx, kind.String()); err != nil {
			return hawser.Version{}, err
		}
	}
	for renewals := 0; ; renewals++ {
		id, repeat := a.newRequestID(kind, o), false
		if o.id != nil {
			id, repeat = *o.id, !o.first
		}
		v, err := send(ctx, id, repeat)
		if err == nil || renewals == maxReissues {
			return v, err
		}
		again, renewErr := a.shouldReissue(ctx, kind, o, err)
		if renewErr != nil {
			return hawser.Version{}, renewErr
		}
		if !again {
			return hawser.Version{}, err
		}
	}
}

// shouldReissue reports whether a write that failed with err should be resent under a new id, or under the
// caller's id with an updated Seen. It refreshes the state from which the id is built.
func (a *Agent) shouldReissue(ctx context.Context, kind hawser.RequestKind, o *writeOptions, err error) (bool, error) {
	if errors.Is(err, hawser.ErrOutcomeUnknown) {
		return false, nil
	}
	if o.id != nil {
		return a.shouldReissueGiven(ctx, o, err)
	}
	if conflict, ok := errors.AsType[*hawser.ConflictError](err); ok && o.condition == conditionHandle && a.position().pending != nil {
		// The handle's own unresolved write may have been executed since the last check.
		if settleErr := a.resolvePending(ctx, kind.String()); settleErr != nil {
			return false, err // report the conflict, whatever caused it
		}
		return a.position().head == conflict.Head.Number, nil
	}
	if errors.Is(err, hawser.ErrRequestExpired) {
		// The agent has advanced by more than the idempotency window since the handle observed it.
		// A new id with the highest version number is safe, because the old id was not executed and
		// the condition does not change.
		return true, a.refreshSeen(ctx)
	}
	if errors.Is(err, hawser.ErrWrongGeneration) && a.ignoresGeneration(o) {
		// Only the client's generation was stale, and any response updates it.
		_, statusErr := a.client.status(ctx)
		return true, statusErr
	}
	return false, nil
}

// shouldReissueGiven is [Agent.shouldReissue] for an id that the caller supplied. The first attempt to create an
// agent is based on no version number. That can be too old if an agent with the same name was
// deleted, so the id then gets the highest number. A retry with the original id still finds the
// write by its nonce.
func (a *Agent) shouldReissueGiven(ctx context.Context, o *writeOptions, err error) (bool, error) {
	id := *o.id
	if !o.first || id.Expect == nil || *id.Expect != 0 || !errors.Is(err, hawser.ErrRequestExpired) {
		return false, nil
	}
	err = a.refreshSeen(ctx)
	id.Seen = max(id.Seen, a.position().seen)
	o.id = &id
	return true, err
}

// ignoresGeneration reports whether a write is independent of the version numbers of an earlier
// generation.
func (a *Agent) ignoresGeneration(o *writeOptions) bool {
	switch o.condition {
	case conditionHandle:
		return a.position().generation == 0
	case conditionVersion:
		return o.expect == 0
	case conditionNone:
	}
	return true
}

// refreshSeen reads the agent's highest version number into the position. It does not change the handle's
// head.
func (a *Agent) refreshSeen(ctx context.Context) error {
	found, generation, err := a.client.show(ctx, a.id)
	if err != nil && !errors.Is(err, hawser.ErrNotFound) {
		return err
	}
	a.recordSeen(found.Head, generation)
	return nil
}

// recordSeen records the agent's highest version number. It does not change the handle's head.
func (a *Agent) recordSeen(number uint64, generation hawser.Generation) {
	p := a.position()
	if p.generation != 0 && generation != p.generation {
		return // the next id is rejected or refreshed because of its generation
	}
	p.seen, p.generation = max(p.seen, number), generation
	a.setPosition(p)
}

// recordPending records the id of a write if err reports an unknown outcome.
func (a *Agent) recordPending(id hawser.RequestID, err error) {
	if !errors.Is(err, hawser.ErrOutcomeUnknown) {
		return
	}
	p := a.position()
	p.pending = &id
	a.setPosition(p)
}
