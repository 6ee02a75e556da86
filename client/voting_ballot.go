// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"errors"
	"slices"
	"sync"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client/internal/stepping"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// maxBallotBytes is the size of the largest delta or compressed state that a ballot carries. A larger one is
// sent as a save.
const maxBallotBytes = 64 << 10

// openVote is a yes or a no whose outcome is not known yet.
type openVote struct {
	stepping.Prepared
	ask *hawserv1.VoteAsk
	// after is the version that the vote would leave. It is nil for the saved state of an owner.
	after *votedState
}

// votedState is a version on which a vote rests. It may not exist yet.
type votedState struct {
	cachedState
	// version has at least the number, the size and the schema.
	version hawser.Version
	// isAhead is set if the version belongs to an open vote.
	isAhead bool
}

// vote answers the oldest ask.
func (t *seat) vote(ctx context.Context, leave <-chan struct{}) {
	m := t.asks[0]
	t.asks = t.asks[1:]
	ctx, cancel := context.WithTimeout(context.WithValue(ctx, attemptKey{}, m.GetAttempt()), m.GetDeadline().AsTime().Sub(t.agent.client.clock.now()))
	defer cancel()
	t.hub.locked(func() {
		t.preparing, t.cancel = m.GetAsk(), cancel
		for _, e := range t.events { // an event may have ended the ask since the last check
			t.interruptLocked(e)
		}
	})
	defer t.hub.locked(func() { t.cancel = nil })
	base := t.baseFor(ctx, m)
	v := openVote{ask: m}
	var err error
	v.Prepared, err = t.voter.Prepare(ctx, t.askFor(m, base))
	no, isNo := errors.AsType[*voteNoError](err)
	if err == nil || isNo {
		v.after, err = base()
	}
	if err != nil {
		t.fail(ctx, leave, m, err)
		return
	}
	ballot := &hawserv1.Ballot{Ask: m.GetAsk(), Kind: hawserv1.BallotKind_BALLOT_KIND_YES, Base: t.agent.Head(), Took: durationpb.New(v.Took)}
	if v.after != nil {
		ballot.Base = v.after.number
	}
	if isNo {
		v.Prepared = stepping.Prepared{}
		ballot.Kind, ballot.Reason = hawserv1.BallotKind_BALLOT_KIND_NO, wire.Reason(no.reason)
	}
	isSent := false
	if v.State != nil {
		v.IsLast = v.IsLast || ballot.GetBase() == 0 // the first version may have any number
		v.after, isSent, err = t.addState(ctx, ballot, &v)
	}
	t.votes = append(t.votes, v) // the leader may have the vote despite an error
	if err != nil {
		ballot = failedBallot(m, err)
	}
	if !isSent {
		t.send(ballot)
	}
}

func (t *seat) send(ballot *hawserv1.Ballot) {
	m := &hawserv1.VoterMessage{Name: t.key.name, Fence: t.key.fence, Kind: &hawserv1.VoterMessage_Ballot{Ballot: ballot}}
	t.hub.locked(func() { t.session.sendLocked(m, true) })
}

func failedBallot(m *hawserv1.VoteAsk, err error) *hawserv1.Ballot {
	return &hawserv1.Ballot{Ask: m.GetAsk(), Kind: hawserv1.BallotKind_BALLOT_KIND_FAILED, Reason: failureText(err)}
}

// fail handles an ask that the agent could not answer. The leader withdraws the later asks too, and steps run
// until it asks again.
func (t *seat) fail(ctx context.Context, leave <-chan struct{}, m *hawserv1.VoteAsk, err error) {
	select {
	case <-leave:
		return
	case <-ctx.Done(): // the ask has ended, or is about to
		return
	default:
	}
	t.agent.warnOfFailure("Prepare", m.GetTxn(), int(m.GetFailures())+1, err)
	t.send(failedBallot(m, err))
	t.asks = nil
}

// baseFor returns a function that returns the version on which the vote for m rests. That is nil for the saved
// state of an owner. Any goroutine may call the function.
func (t *seat) baseFor(ctx context.Context, m *hawserv1.VoteAsk) func() (*votedState, error) {
	var after *votedState
	if n := len(t.votes); n > 0 {
		after = t.votes[n-1].after
	}
	if after != nil || t.owner != nil {
		return func() (*votedState, error) { return after, nil }
	}
	number, schema := m.GetHead(), m.GetSchema()
	if t.committed > number {
		number = t.committed
		schema, _ = t.voter.Format()
	}
	return sync.OnceValues(func() (*votedState, error) { return t.agent.loadForVote(ctx, number, schema) })
}

// loadForVote returns a version with a known schema. It makes no request if that version is cached.
func (a *Agent) loadForVote(ctx context.Context, number uint64, schema string) (*votedState, error) {
	cache := a.client.cache
	cached := cache.acquire(a.id)
	defer cache.release(cached)
	if cached != nil && cached.number == number && cached.generation == a.client.Generation() && len(cached.state) > 0 {
		found := &votedState{versionMeta: cached.versionMeta, state: cached.state}
		if !cached.isShared {
			found.state = slices.Clone(cached.state)
		}
		found.version = hawser.Version{Agent: a.id, Number: number, Size: int64(len(found.state)), Schema: schema}
		return found, nil
	}
	cp, at, err := a.restore(ctx, readOptions{version: number, noMessages: true})
	if err != nil {
		return nil, err
	}
	return &votedState{versionMeta: at, state: cp.State, version: cp.Version}, nil
}

// askFor describes the ask m to the voter.
func (t *seat) askFor(m *hawserv1.VoteAsk, base func() (*votedState, error)) stepping.Ask {
	a := t.agent
	id := hawser.TxnID{Namespace: a.id.Namespace, ID: m.GetTxn()}
	req := TxnRequest{
		ID: id, Payload: m.GetPayload(), Deadline: m.GetDeadline().AsTime(), Prepared: preparedID(t.header, id, a.id, t.key.fence),
		Head: max(m.GetHead(), a.Head(), t.committed), Attempt: m.GetAttempt(), Agent: a.id.Name,
	}
	ask := stepping.Ask{Failures: int(m.GetFailures()), IsInherited: a.isInherited && t.key.fence == a.token}
	if n := len(t.votes); n > 0 && t.votes[n-1].after != nil {
		after := t.votes[n-1].after
		req.Head = after.number
		if after.isAhead {
			ask.Ahead = after.state
		}
	}
	if t.owner == nil {
		ask.Load = func() (hawser.Version, []byte, error) {
			found, err := base()
			if err != nil {
				return hawser.Version{}, nil, err
			}
			return found.version, found.state, nil
		}
	}
	ask.Request = req
	return ask
}

// addState puts the next state of v into its ballot, as a delta if possible. It sends a large state as a
// save instead, and then reports that the vote is sent. It returns the version that the vote would create.
func (t *seat) addState(ctx context.Context, ballot *hawserv1.Ballot, v *openVote) (after *votedState, isSent bool, err error) {
	a := t.agent
	o := &saveOptions{fence: t.key.fence, hasSchema: true, labels: map[string]string{}}
	o.schema, o.contentType = t.voter.Format()
	base := ballot.GetBase()
	id := hawser.RequestID{Kind: hawser.RequestTxn, Agent: a.id, Generation: hawser.Generation(t.header.GetGeneration()), Seen: base, Expect: &base}
	out := a.outgoing(ctx, v.State, o)
	if out.whole = v.ask.GetWhole(); !out.whole && v.after != nil {
		a.diff(ctx, out, &v.after.cachedState)
	}
	a.encode(ctx, out, id)
	after = &votedState{isAhead: true, version: hawser.Version{Agent: a.id, Number: base + 1, Size: int64(len(v.State)), Schema: o.schema, Txn: v.ask.GetTxn()}}
	after.state = v.State
	after.versionMeta = versionMeta{agent: a.id, number: base + 1, generation: id.Generation, sha: out.hash, marks: out.marks, crc: out.crc}
	if payload := out.payload(); len(payload.GetData()) <= maxBallotBytes && (out.delta != nil || out.keyframe != nil) {
		ballot.Payload, ballot.Sha256, ballot.StateSize = payload, out.hash[:], uint64(len(v.State))
		ballot.Schema, ballot.ContentType = o.schema, o.contentType
		after.chain.Keyframe = int64(len(payload.GetData()))
	} else {
		id.Nonce = hawser.NewNonce()
		req := a.saveRequest(o)
		req.Vote = &hawserv1.StagedVote{Txn: v.ask.GetTxn(), Quiet: true, Attempt: v.ask.GetAttempt(), Session: t.session.id[:], Ask: v.ask.GetAsk()}
		ctx, cancel := a.client.budget(ctx, len(v.State))
		defer cancel()
		var resp *hawserv1.SaveResponse
		resp, err = a.sendState(ctx, out, req, id, false)
		isSent = err == nil
		after.chain = wire.ChainFromProto(resp.GetChain())
	}
	if out.delta != nil {
		after.chain = out.base.chain.Add(int64(len(out.delta.Data)))
	}
	return after, isSent, err
}

// finish ends the oldest open vote. After a commit, it moves the handle and the cache to the new version.
func (t *seat) finish(ctx context.Context, done *hawserv1.VoteDone) error {
	if len(t.votes) == 0 || t.votes[0].ask.GetAsk() != done.GetAsk() {
		return nil // the ask belonged to an earlier voter with the same claim
	}
	v := t.votes[0]
	t.votes = slices.Delete(t.votes, 0, 1)
	if !done.GetCommitted() {
		return nil
	}
	if v.State != nil {
		at := v.after.versionMeta
		at.number = done.GetVersion()
		t.committed = at.number
		t.agent.client.cache.keep(at, v.State, true)
		if err := t.agent.moveToCommit(ctx, at, v.after.version); err != nil {
			return err
		}
	}
	if v.Commit == nil {
		return nil
	}
	return v.Commit(done.GetVersion())
}

// moveToCommit moves the handle to the version at, which a transaction has created with the size and schema of v.
func (a *Agent) moveToCommit(ctx context.Context, at versionMeta, v hawser.Version) error {
	if err := a.lock(ctx, "participate"); err != nil {
		return err
	}
	defer a.unlock()
	p := a.position()
	a.setPosition(position{
		head: at.number, seen: at.number, byTxns: at.number - p.lastSave(), generation: at.generation,
		size: v.Size, schema: v.Schema, wake: p.wake, hasState: true,
	})
	return nil
}
