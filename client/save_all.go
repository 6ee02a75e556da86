// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// Saver is the target of a save in [Client.SaveAll]. It is an [Agent] or a [Claim]. A save to a
// Claim carries the claim's fence.
type Saver interface {
	saver() (a *Agent, fence uint64, err error)
}

func (a *Agent) saver() (*Agent, uint64, error) { return a, 0, a.err }

func (c *Claim) saver() (*Agent, uint64, error) { return c.agent, c.grant.GetToken(), c.check() }

// Saving is one save of a [Client.SaveAll]. Create it with [SaveOf].
type Saving struct {
	target Saver
	state  []byte
	opts   []SaveOption
}

// SaveOf describes a save of state to target. The state must not be modified until SaveAll returns.
func SaveOf(target Saver, state []byte, opts ...SaveOption) Saving {
	return Saving{target: target, state: state, opts: opts}
}

// SaveAll saves 1 to 64 agents atomically, at one revision. It returns their versions in the order
// of saves. Each save has its own condition, fence, labels and request id, as in [Agent.Save], and
// every handle moves to its new version.
//
// The errors are those of [Agent.Save], and name the agent. An unknown outcome is an
// *UnknownSavesError. hawser.ErrTooLarge means that the states exceed hawser.MaxSavesSize bytes in
// total, after compression or delta encoding; use a transaction instead.
//
// SaveAll is for agents that one process saves. For agents with different owners, use
// [Client.Transact].
func (c *Client) SaveAll(ctx context.Context, saves ...Saving) ([]hawser.Version, error) {
	j, err := c.newJointSave(ctx, saves)
	if err != nil {
		return nil, err
	}
	j.parts[0].req.IfMissing = wire.IfMissing(ctx)
	ctx, cancel := c.budget(ctx, j.size)
	defer cancel()
	if err := j.lock(ctx); err != nil {
		return nil, err
	}
	defer j.unlock()
	return j.write(ctx)
}

// UnknownSavesError reports that a [Client.SaveAll] may have been executed as a whole. It matches
// hawser.ErrOutcomeUnknown.
type UnknownSavesError struct {
	// IDs holds the request ids in the order of the saves. All saves have the same outcome, so any
	// id can be passed to [Client.Outcome]. To retry, give each save its id with [WithRequestID].
	IDs []hawser.RequestID
	// Err is the *hawser.UnknownOutcomeError of one of the saves.
	Err error
}

// Error implements error.
func (e *UnknownSavesError) Error() string {
	return fmt.Sprintf("save of %d agents together: %v", len(e.IDs), e.Err)
}

// Unwrap returns Err.
func (e *UnknownSavesError) Unwrap() error { return e.Err }

// jointSave is the state of one SaveAll call.
type jointSave struct {
	client *Client
	parts  []*jointPart
	// repeat is true if the caller supplied the request ids as options, so the saves may have been
	// sent before.
	repeat bool
	// size is the total size of the states.
	size int
	// sizeErr is set if a node asked for a full state instead of a delta, and the request would
	// then be too large.
	sizeErr error
}

type jointPart struct {
	agent *Agent
	o     saveOptions
	out   *outgoingState
	req   *hawserv1.SaveRequest
	id    hawser.RequestID
}

func (c *Client) newJointSave(ctx context.Context, saves []Saving) (*jointSave, error) {
	refuse := func(format string, args ...any) (*jointSave, error) {
		return nil, hawser.Errorf(hawser.CodeInvalid, "save all", "", format, args...)
	}
	if n := len(saves); n == 0 || n > hawser.MaxSaves {
		return refuse("got %d agents, expected 1 to %d", n, hawser.MaxSaves)
	}
	j, agents, named := &jointSave{client: c}, map[hawser.AgentID]bool{}, 0
	for _, s := range saves {
		if s.target == nil {
			return refuse("a save is the zero value; create it with SaveOf")
		}
		a, fence, err := s.target.saver()
		if err != nil {
			return nil, err
		}
		p := &jointPart{agent: a}
		for _, opt := range s.opts {
			opt.applySave(&p.o)
		}
		if fence != 0 {
			p.o.fence = fence
		}
		if err := p.o.check(a, len(s.state)); err != nil {
			return nil, err
		}
		switch {
		case a.client != c:
			return refuse("the handle of agent %q belongs to another client", a.id)
		case agents[a.id]:
			return refuse("agent %q appears twice", a.id)
		}
		if p.o.id != nil {
			named++
		}
		p.out, p.req = a.outgoing(ctx, s.state, &p.o), a.saveRequest(&p.o)
		if err := p.o.checkHash(a.id, p.out); err != nil {
			return nil, err
		}
		agents[a.id], j.size = true, j.size+len(s.state)
		j.parts = append(j.parts, p)
	}
	if j.repeat = named > 0; named > 0 && named < len(j.parts) {
		return refuse("%d of %d saves have a request ID; give a request ID to every save or to none", named, len(j.parts))
	}
	return j, nil
}

// lock acquires the locks of all handles, in name order so that two calls cannot deadlock.
func (j *jointSave) lock(ctx context.Context) error {
	ordered := slices.SortedFunc(slices.Values(j.parts), func(a, b *jointPart) int {
		return cmp.Or(cmp.Compare(a.agent.id.Namespace, b.agent.id.Namespace), cmp.Compare(a.agent.id.Name, b.agent.id.Name))
	})
	for i, p := range ordered {
		if err := p.agent.lock(ctx, "save all"); err != nil {
			for _, taken := range ordered[:i] {
				taken.agent.unlock()
			}
			return err
		}
	}
	return nil
}

func (j *jointSave) unlock() {
	for _, p := range j.parts {
		p.agent.unlock()
	}
}

// write sends the saves with the request ids from the options, or else with generated ids. After a
// rejection, it resends them if [Agent.shouldReissue] allows that for the rejected save. The caller
// holds the locks of all handles.
func (j *jointSave) write(ctx context.Context) ([]hawser.Version, error) {
	for _, p := range j.parts {
		if err := p.agent.resolveCondition(ctx, "save all", &p.o.writeOptions); err != nil {
			return nil, err
		}
		p.agent.fetchBase(ctx, &p.o, p.out)
	}
	for renewals := 0; ; renewals++ {
		versions, err := j.send(ctx)
		if err == nil || renewals == maxReissues*len(j.parts) { // each agent's save may need up to maxReissues new request ids
			return versions, err
		}
		p := j.partFor(err)
		if p == nil {
			return nil, err
		}
		again, renewErr := p.agent.shouldReissue(ctx, hawser.RequestSave, &p.o.writeOptions, err)
		if renewErr != nil {
			return nil, renewErr
		}
		if !again {
			return nil, err
		}
	}
}

// partFor returns the save of the agent that err refers to, or nil.
func (j *jointSave) partFor(err error) *jointPart {
	var agent string
	if e, ok := errors.AsType[*hawser.ConflictError](err); ok {
		agent = e.Agent.String()
	} else if e, ok := errors.AsType[*hawser.Error](err); ok {
		agent = e.Key
	}
	i := slices.IndexFunc(j.parts, func(p *jointPart) bool { return p.agent.id.String() == agent })
	if i < 0 {
		return nil
	}
	return j.parts[i]
}

// prepare encodes each state into req as a delta or in full. It returns an error if their total
// size is too large.
func (j *jointSave) prepare(ctx context.Context, req *hawserv1.SaveAllRequest) (size int, err error) {
	req.Saves = nil
	for _, p := range j.parts {
		p.agent.encode(ctx, p.out, p.id)
		p.req.Request, p.req.ExpectVersion, p.req.Sha256 = wire.RequestToProto(p.id, 0), p.id.Expect, p.out.hash[:]
		p.req.Payload, p.req.StateSize = p.out.payload(), 0
		if p.out.delta != nil {
			p.req.StateSize = uint64(len(p.out.state))
		}
		bytes := len(p.req.GetPayload().GetData())
		if bytes == 0 {
			bytes = len(p.out.state) // not compressed yet, so count the raw size
		}
		size += bytes
		req.Saves = append(req.Saves, p.req)
	}
	if size > hawser.MaxSavesSize {
		return size, hawser.Errorf(hawser.CodeTooLarge, "save all", "",
			"the encoded states have %d bytes, the limit is %d; use a transaction", size, hawser.MaxSavesSize)
	}
	return size, nil
}

// readHighest calls [Agent.readHighest] for all saves concurrently. One round trip per agent would
// use up the timeout on a slow network.
func (j *jointSave) readHighest(ctx context.Context) error {
	errs := make([]error, len(j.parts))
	var reads sync.WaitGroup
	for i, p := range j.parts {
		if !p.agent.needsHighest(hawser.RequestSave, &p.o.writeOptions) {
			continue
		}
		reads.Go(func() {
			errs[i] = p.agent.readHighest(ctx, hawser.RequestSave, &p.o.writeOptions)
		})
	}
	reads.Wait()
	return cmp.Or(errs...)
}

// send sends the saves, with retries.
func (j *jointSave) send(ctx context.Context) ([]hawser.Version, error) {
	if err := j.readHighest(ctx); err != nil {
		return nil, err
	}
	for _, p := range j.parts {
		if p.id = p.agent.newRequestID(hawser.RequestSave, &p.o.writeOptions); p.o.id != nil {
			p.id = *p.o.id
		}
	}
	req, first := &hawserv1.SaveAllRequest{}, j.parts[0].id
	size, err := j.prepare(ctx, req)
	if err != nil {
		return nil, err
	}
	cl := j.client.request("save all", first, j.repeat && !j.parts[0].o.first)
	cl.bytes, cl.throttled = size, true
	for _, p := range j.parts {
		cl.risk.needs = append(cl.risk.needs, mayCreate(p.id)...)
	}
	cl.amend = func(err error) bool {
		p := j.partFor(err)
		if !errors.Is(err, hawser.ErrKeyframeNeeded) || p == nil || !p.out.sendWhole() {
			return false
		}
		cl.bytes, j.sizeErr = j.prepare(ctx, req)
		return j.sizeErr == nil
	}
	resp, err := hawserv1.NewStateClient(cl).SaveAll(ctx, req)
	if j.sizeErr != nil && errors.Is(err, hawser.ErrKeyframeNeeded) {
		err = j.sizeErr
	}
	if err == nil {
		return j.adopt(ctx, resp)
	}
	return nil, j.failed(err)
}

// failed returns the error of a failed SaveAll. After an unknown outcome, it records each request
// id in its handle.
func (j *jointSave) failed(err error) error {
	if !errors.Is(err, hawser.ErrOutcomeUnknown) {
		return err
	}
	unknown := &UnknownSavesError{Err: err}
	for _, p := range j.parts {
		unknown.IDs = append(unknown.IDs, p.id)
		p.agent.recordPending(p.id, err)
	}
	return unknown
}

// adopt moves the handles to the saved versions.
func (j *jointSave) adopt(ctx context.Context, resp *hawserv1.SaveAllResponse) ([]hawser.Version, error) {
	versions := make([]hawser.Version, len(j.parts))
	for i, p := range j.parts {
		if i < len(resp.GetSaves()) {
			versions[i] = wire.VersionFromProto(resp.GetSaves()[i].GetVersion())
		}
		if err := checkSaved(p.out, p.agent.id, p.id, versions[i]); err != nil {
			return nil, j.failed(err)
		}
	}
	for i, p := range j.parts {
		p.agent.saved(ctx, p.out, versions[i], resp.GetHeader(), resp.GetSaves()[i].GetChain())
	}
	return versions, nil
}
