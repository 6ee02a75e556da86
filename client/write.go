// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// maxReissues bounds how often one write gets a new request id.
const maxReissues = 3

// maxHighestAge is the time for which the number of the client's own save replaces a read of the agent's
// highest version number.
const maxHighestAge = time.Second

// writeFunc sends one request under id, with retries. repeat indicates that the id was sent before.
type writeFunc func(ctx context.Context, id hawser.RequestID, repeat bool) (hawser.Version, error)

// write sends a request that creates a version. It uses the request id from the options, or else
// generates one. After a rejection, write resends the request with a new id if
// [Agent.shouldReissue] allows that. The caller holds the handle's lock.
func (a *Agent) write(ctx context.Context, kind hawser.RequestKind, o *writeOptions, send writeFunc) (hawser.Version, error) {
	if err := a.resolveCondition(ctx, kind.String(), o); err != nil {
		return hawser.Version{}, err
	}
	for renewals := 0; ; renewals++ {
		if err := a.readHighest(ctx, kind, o); err != nil {
			return hawser.Version{}, err
		}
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

// needsHighest reports whether a write still lacks the number that [Agent.readHighest] provides.
func (a *Agent) needsHighest(kind hawser.RequestKind, o *writeOptions) bool {
	if o.id != nil || o.highest != nil {
		return false
	}
	if kind == hawser.RequestFork {
		return true
	}
	isOwner := o.fence != 0 && a.position().generation != 0 // no other process has written since the claim
	return o.condition == conditionNone && !isOwner
}

// readHighest reads the agent's highest version number for a write whose condition does not imply
// that number. The cluster recognizes a retry only within hawser.IdempotencyWindow versions of the
// number in the request id.
//
// A save skips the read if the client has just saved the agent. If that number is too old, the cluster
// rejects the save, and the reissued save reads.
func (a *Agent) readHighest(ctx context.Context, kind hawser.RequestKind, o *writeOptions) error {
	if !a.needsHighest(kind, o) {
		return nil
	}
	if kind == hawser.RequestSave && !o.isReissued {
		last := a.client.cache.savedWithin(a.id, maxHighestAge)
		if last != nil && uint64(last.generation) == a.client.generation.Load() {
			o.highest = last
			return nil
		}
	}
	found, generation, err := a.client.show(ctx, a.id)
	switch {
	case err == nil:
		o.highest = &versionNumber{generation, found.Head}
	case isRetryable(err):
		return &hawser.Error{Code: hawser.CodeOf(err), Op: kind.String(), Key: a.id.String(), Msg: "nothing was sent", Err: err}
	}
	return nil // the agent is new, or the write reports the permanent error itself
}

// shouldReissue reports whether to resend a write that failed with err. The resent write gets a new
// request id. If the caller supplied the id, only the id's Seen field (the highest known version
// number) is updated. shouldReissue also refreshes the information from which the id is built.
func (a *Agent) shouldReissue(ctx context.Context, kind hawser.RequestKind, o *writeOptions, err error) (bool, error) {
	if errors.Is(err, hawser.ErrOutcomeUnknown) {
		return false, nil
	}
	if o.id != nil {
		return a.shouldReissueGiven(ctx, o, err)
	}
	o.highest = nil
	o.isReissued = true
	if conflict, ok := errors.AsType[*hawser.ConflictError](err); ok && o.condition == conditionHandle && a.position().pending != nil {
		// The conflict may come from this handle's own earlier write, whose outcome was unknown and
		// which may have been executed since the last check.
		if settleErr := a.resolvePending(ctx, kind.String()); settleErr != nil {
			return false, err // report the original conflict, not the failed query
		}
		return a.position().head == conflict.Head.Number, nil
	}
	if errors.Is(err, hawser.ErrRequestExpired) {
		// The agent has gained more versions than the idempotency window covers since the handle
		// last saw it. Retry under a new ID with the current highest version number. That is safe,
		// because the old ID was not executed and the condition stays the same.
		return true, a.refreshSeen(ctx)
	}
	if errors.Is(err, hawser.ErrWrongGeneration) && a.ignoresGeneration(o) {
		// The write failed only because the client had an outdated generation number for the
		// cluster. Any response updates that number, so request the status.
		_, statusErr := a.client.status(ctx)
		return true, statusErr
	}
	return false, nil
}

// shouldReissueGiven is like [Agent.shouldReissue] for a request ID that the caller supplied.
//
// The ID of a request that creates an agent has Seen set to 0. If an agent of the same name was
// deleted earlier, the cluster may reject that ID as expired. shouldReissueGiven then sets Seen to
// the agent's highest version number. A retry with the original ID still finds the write, because
// the nonce is unchanged.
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

// ignoresGeneration reports whether a write is still valid after the cluster has started a new
// generation, as it does when it is restored. That is the case if the write depends on no earlier
// version number.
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
		return // ignore a version number from another generation; the next write updates the handle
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

// resolvePending queries the outcome of the handle's last write, if that outcome is unknown. If the
// write was executed, the handle moves to the write's result. Otherwise the handle keeps its
// position, and the write stays pending. The pending write may still arrive, but it has the same
// condition as the next write, so the cluster executes only one of the two.
//
// An error means that the query failed, and that the operation op was not sent.
func (a *Agent) resolvePending(ctx context.Context, op string) error {
	open := a.position().pending
	if open == nil {
		return nil
	}
	out, err := a.client.outcome(ctx, *open)
	switch {
	case err == nil:
	case hawser.CodeOf(err).Retry() == hawser.RetryNever && !isLocalError(err):
		// The outcome can never be determined, for example because the cluster was restored. Forget
		// the write. If it was executed, the next conditional write detects that as a conflict.
		a.clearPending()
		return nil
	default:
		return &hawser.Error{
			Code: hawser.CodeOf(err), Op: op, Key: a.id.String(),
			Msg: fmt.Sprintf("nothing was sent, because the outcome of the previous %s is still unknown", open.Kind), Err: err,
		}
	}
	switch out.State {
	case OutcomeDone:
		a.applyOutcome(*open, out)
	case OutcomeExpired:
		a.clearPending()
	case OutcomeNotDone:
	}
	return nil
}

// applyOutcome moves the handle's position to the result of the pending write. The parameter open
// is that write's request ID.
func (a *Agent) applyOutcome(open hawser.RequestID, out Outcome) {
	if !open.Kind.MakesVersion() {
		a.setPosition(position{seen: out.Number, generation: out.Generation})
		return
	}
	a.setPosition(positionAt(out.Version, out.Generation))
}

func (a *Agent) clearPending() {
	p := a.position()
	p.pending = nil
	a.setPosition(p)
}

// isLocalError reports whether err comes from the caller's context or a closed client, rather than from
// the cluster.
func isLocalError(err error) bool {
	return errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, errClosed)
}

// OutcomeState indicates whether a request was executed.
type OutcomeState uint8

const (
	// OutcomeDone means that the request was executed.
	OutcomeDone OutcomeState = iota + 1
	// OutcomeNotDone means that the request was not executed as of the response's revision. An
	// attempt that is still in flight may execute it later.
	OutcomeNotDone
	// OutcomeExpired means that it is too late to determine the outcome.
	OutcomeExpired
)

// String returns "done", "not done" or "expired".
func (s OutcomeState) String() string {
	switch s {
	case OutcomeDone:
		return "done"
	case OutcomeNotDone:
		return "not done"
	case OutcomeExpired:
		return "expired"
	}
	return fmt.Sprintf("outcome %d", uint8(s))
}

// Outcome reports whether a request was executed, and its result.
type Outcome struct {
	State OutcomeState
	// Version is the version that a save, rollback or fork created. It is zero unless State is
	// OutcomeDone.
	Version hawser.Version
	// Number is the version number that the cluster assigned to the request.
	Number uint64
	// Revision and Generation identify the state that the response reflects.
	Revision   hawser.Revision
	Generation hawser.Generation
}

// Outcome returns the outcome of a write whose response was lost, given the id from its
// *hawser.UnknownOutcomeError. It does not execute the write.
func (c *Client) Outcome(ctx context.Context, id hawser.RequestID) (Outcome, error) {
	if id.Kind < hawser.RequestSave || id.Kind > hawser.RequestFork || id.Agent.IsZero() {
		return Outcome{}, &hawser.Error{Code: hawser.CodeInvalid, Op: "outcome", Msg: "the request ID has an unknown kind"}
	}
	return c.outcome(ctx, id)
}

func (c *Client) outcome(ctx context.Context, id hawser.RequestID) (Outcome, error) {
	req := &hawserv1.OutcomeRequest{
		Agent: wire.AgentToProto(id.Agent), Request: wire.RequestToProto(id, 0),
		Kind: hawserv1.RequestKind(id.Kind), ExpectVersion: id.Expect,
	}
	resp, err := hawserv1.NewStateClient(c.read("outcome", id.Agent.String(), readOptions{})).Outcome(ctx, req)
	if err != nil {
		return Outcome{}, err
	}
	out := Outcome{
		Version: wire.VersionFromProto(resp.GetVersion()), Number: resp.GetNumber(),
		Revision:   hawser.Revision(resp.GetHeader().GetRevision()),
		Generation: hawser.Generation(resp.GetHeader().GetGeneration()),
	}
	switch resp.GetOutcome() {
	case hawserv1.OutcomeResponse_OUTCOME_DONE:
		out.State = OutcomeDone
	case hawserv1.OutcomeResponse_OUTCOME_NOT_DONE:
		out.State = OutcomeNotDone
	case hawserv1.OutcomeResponse_OUTCOME_EXPIRED:
		out.State = OutcomeExpired
	case hawserv1.OutcomeResponse_OUTCOME_UNSPECIFIED:
		return Outcome{}, unknownAnswer("outcome", id.Agent)
	default:
		return Outcome{}, unknownAnswer("outcome", id.Agent)
	}
	out.Number = max(out.Number, out.Version.Number)
	return out, nil
}

func unknownAnswer(op string, agent hawser.AgentID) error {
	return &hawser.Error{
		Code: hawser.CodeInternal, Op: op, Key: agent.String(),
		Msg: "unrecognized response from the node; upgrade the client",
	}
}
