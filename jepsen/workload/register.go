// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/jepsen/check"
	"github.com/hawserdb/hawser/jepsen/history"
)

// Register is a workload that treats agents as registers. It makes small and large saves with and
// without conditions, rolls back, removes versions, deletes agents, and makes linearizable and
// stale reads. It switches to new agents every few seconds, so that an unknown outcome does not
// burden the linearizability search for the whole run.
type Register struct {
	recorder *history.Recorder
	site     Site
}

const (
	// registers is the number of agents in use at once. The workload switches to new agents each
	// time that the duration registersLast has passed.
	registers     = 4
	registersLast = 8 * time.Second
	// SearchTime is the timeout of the linearizability search.
	SearchTime = 2 * time.Minute
	// impatience is the timeout of a read-only client, and readersAtOnce is its number of
	// concurrent reads.
	impatience    = 250 * time.Millisecond
	readersAtOnce = 3
)

// Name implements Workload.
func (*Register) Name() string { return "register" }

// Prepare implements Workload.
func (*Register) Prepare(context.Context, *client.Client) error { return nil }

// seen holds what a client has observed of an agent: its highest version number and revision, and
// the values of its versions.
type seen struct {
	head, revision uint64
	values         map[uint64]string
}

func (s *seen) learn(op history.Op) {
	s.head = max(s.head, op.Version)
	s.revision = max(s.revision, op.Revision)
	if op.Outcome == history.OK && op.Version != 0 {
		s.values[op.Version] = op.Value
	}
}

// Run implements Workload.
func (r *Register) Run(ctx context.Context, id int, conn *client.Client, rng *rand.Rand) {
	known := map[string]*seen{}
	for ctx.Err() == nil {
		a := conn.Agent(r.agent(rng))
		s := known[a.ID().Name]
		if s == nil {
			s = &seen{values: map[uint64]string{}}
			known[a.ID().Name] = s
		}
		s.learn(r.step(ctx, id, a, s, rng))
		pause(ctx, rng, 30*time.Millisecond)
	}
}

// agent returns the name of a random agent that is currently in use.
func (r *Register) agent(rng *rand.Rand) string {
	return fmt.Sprintf("%s/%d/%d", r.Name(), r.recorder.Now()/registersLast, rng.IntN(registers))
}

func (r *Register) step(ctx context.Context, id int, a *client.Agent, s *seen, rng *rand.Rand) history.Op {
	switch dice := rng.IntN(200); {
	case dice < 56:
		return r.save(ctx, id, a, nil, "", rng)
	case dice < 60:
		return r.save(ctx, id, a, nil, large(rng), rng)
	case dice < 96:
		return r.save(ctx, id, a, &s.head, "", rng)
	case dice < 98 && s.head != 0:
		return r.delete(ctx, id, a, s.head)
	case dice < 104 && s.head != 0:
		return r.rollback(ctx, id, a, s, rng)
	case dice < 107 && s.head > r.site.Floor+1:
		return r.remove(ctx, id, a, r.site.anyVersion(rng, s.head-1))
	case dice < 116:
		return read(ctx, r.recorder, history.Op{Client: id, Stale: true}, a, client.Stale())
	case dice < 128:
		return read(ctx, r.recorder, history.Op{Client: id, Stale: true, Least: s.revision}, a, client.MinRevision(hawser.Revision(s.revision)))
	case dice < 170 || s.head == 0:
		return restore(ctx, r.recorder, id, a, 0)
	}
	return restore(ctx, r.recorder, id, a, r.site.anyVersion(rng, s.head))
}

// Read implements Reader. It reads head versions with a short timeout. When a paused leader
// resumes, it then finds read requests that arrived after another node became the leader.
func (r *Register) Read(ctx context.Context, id int, conn *client.Client, rng *rand.Rand) {
	var readers sync.WaitGroup
	for range readersAtOnce {
		own := rand.New(rand.NewPCG(rng.Uint64(), 0))
		readers.Go(func() {
			for ctx.Err() == nil {
				reading, cancel := context.WithTimeout(ctx, impatience)
				restore(reading, r.recorder, id, conn.Agent(r.agent(own)), 0)
				cancel()
				pause(ctx, own, 100*time.Millisecond)
			}
		})
	}
	readers.Wait()
}

// save saves a state, and sometimes retries if the outcome is unknown.
func (r *Register) save(ctx context.Context, id int, a *client.Agent, expect *uint64, begins string, rng *rand.Rand) history.Op {
	condition := client.Overwrite()
	op := history.Op{Client: id, Agent: a.ID().Name, Value: begins}
	if expect != nil {
		head := *expect
		op.Expect, condition = &head, client.ExpectVersion(head)
	}
	return save(ctx, r.recorder, op, func(calling context.Context, state []byte) (hawser.Version, error) {
		v, err := a.Save(calling, state, condition)
		unknown, ok := errors.AsType[*hawser.UnknownOutcomeError](err)
		if !ok || rng.IntN(2) == 0 {
			return v, err
		}
		pause(ctx, rng, time.Second)
		repeating, cancel := context.WithTimeout(ctx, callTime)
		defer cancel()
		again, why := a.Save(repeating, state, client.WithRequestID(unknown.RequestID))
		if why == nil || errors.Is(why, hawser.ErrConflict) {
			return again, why
		}
		return v, errors.Join(err, why) // the outcome is still unknown
	})
}

func (r *Register) delete(ctx context.Context, id int, a *client.Agent, head uint64) history.Op {
	op := history.Op{Client: id, Kind: history.Delete, Agent: a.ID().Name, Expect: &head}
	return write(ctx, r.recorder, op, func(ctx context.Context) (hawser.Version, error) {
		revision, err := revisionOf(ctx, func(ctx context.Context) error { return a.Delete(ctx, client.ExpectVersion(head)) })
		return hawser.Version{Revision: revision}, err
	})
}

// rollback rolls back to a version that the client knows.
func (r *Register) rollback(ctx context.Context, id int, a *client.Agent, s *seen, rng *rand.Rand) history.Op {
	number := r.site.anyVersion(rng, s.head)
	value, ok := s.values[number]
	if !ok {
		return restore(ctx, r.recorder, id, a, number)
	}
	head := s.head
	op := history.Op{Client: id, Kind: history.Rollback, Agent: a.ID().Name, Number: number, Value: value, Expect: &head}
	return write(ctx, r.recorder, op, func(ctx context.Context) (hawser.Version, error) {
		return a.Rollback(ctx, number, client.ExpectVersion(head))
	})
}

// remove removes a version that is not the newest.
func (r *Register) remove(ctx context.Context, id int, a *client.Agent, number uint64) history.Op {
	op := history.Op{Client: id, Kind: history.Remove, Agent: a.ID().Name, Number: number}
	return write(ctx, r.recorder, op, func(ctx context.Context) (hawser.Version, error) {
		return hawser.Version{}, a.RemoveVersions(ctx, number)
	})
}

// Check implements Workload.
func (*Register) Check(ops []history.Op, final check.Final) []check.Verdict {
	return []check.Verdict{check.Linearizable(ops, SearchTime), check.Versions(ops, final), check.Reads(ops, final)}
}
