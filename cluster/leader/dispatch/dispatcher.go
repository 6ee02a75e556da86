// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package dispatch

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/leader"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/queue"
	"github.com/hawserdb/hawser/fsm/table"
)

// maxCalls is the max number of waiting calls per prefix.
const maxCalls = 10_000

// Dispatcher serves the calls of workers while its node leads. The zero value is ready to use. It is
// safe for concurrent use.
type Dispatcher struct {
	mu   sync.Mutex
	term *term // nil unless Run is running
}

// term is the Dispatcher's state while this node is the leader of one Raft term.
type term struct {
	leader.Term
	ctx context.Context //nolint:containedctx // calls start goroutines that must end with the term, not with the call
	// backfills signals that existing agents may need to be added to the index of due agents.
	backfills chan struct{}
	// applied signals that entries were applied, and newSenders that an agent has begun to wait for an inbox.
	// hasNewSenders is set with that signal, and cleared before the next search for senders.
	applied, newSenders chan struct{}
	hasNewSenders       atomic.Bool
	running             sync.WaitGroup
	// groups is keyed by namespace and prefix. Dispatcher.mu guards it.
	groups map[hawser.AgentID]*group
}

// Request is a worker's request to claim due agents.
type Request struct {
	// Claim is the command that claims the due agents. It needs at least one lease, and may have
	// any number of topics.
	Claim queue.Claim
	// Serve, if not nil, is a command that registers a prefix of agents as a queue. The Dispatcher
	// applies it before it claims any agent.
	Serve *queue.Serve
	// Wait is the max time to wait for a due agent.
	Wait time.Duration
	// Submit authorizes and proposes a command for the caller. It returns the result's Err as an
	// error.
	Submit func(context.Context, fsm.Command) (fsm.Result, error)
}

// Grants holds the claims that were granted for a [Request].
type Grants struct {
	Claims []table.DueClaim
	// Proposed is a time on this node's clock that precedes the start of the new leases' TTLs. Time
	// is the cluster time at which the claims were granted.
	Proposed, Time time.Time
}

var errNotLeading error = &hawser.Error{Code: hawser.CodeUnavailable, Op: "queues", Msg: "the leader is changing; retry"}

// Run is the [leader.Job] that gives due agents to waiting workers, wakes the senders of inboxes that
// have room, and adds existing agents to the index of due agents.
func (d *Dispatcher) Run(ctx context.Context, of leader.Term) {
	t := &term{
		Term: of, ctx: ctx, groups: map[hawser.AgentID]*group{},
		backfills: make(chan struct{}, 1), applied: make(chan struct{}, 1), newSenders: make(chan struct{}, 1),
	}
	d.setTerm(t)
	t.running.Go(func() { t.runSenders(ctx) })
	t.runBackfills(ctx)
	d.setTerm(nil)
	t.running.Wait()
}

func (d *Dispatcher) setTerm(t *term) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.term = t
}

func (d *Dispatcher) currentTerm() (*term, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.term == nil {
		return nil, errNotLeading
	}
	return d.term, nil
}

// Serve registers the prefix in r.Serve as a queue, as [Dispatcher.Claim] does. It uses only r.Serve and r.Submit.
func (d *Dispatcher) Serve(ctx context.Context, r Request) error {
	t, err := d.currentTerm()
	if err != nil {
		return err
	}
	return t.serve(ctx, r)
}

// Claim claims due agents for r. It returns no claims if none is due within r.Wait. The error matches
// hawser.ErrUnavailable if the node does not lead, or stops leading.
func (d *Dispatcher) Claim(ctx context.Context, r Request) (Grants, error) {
	c := &call{Request: r, ctx: ctx, deadline: time.Now().Add(r.Wait), done: make(chan outcome)}
	t, err := d.currentTerm()
	if err == nil && r.Serve != nil {
		err = t.serve(ctx, r)
	}
	if err != nil {
		return Grants{}, err
	}
	g, err := d.enqueue(t, c)
	if err != nil {
		return Grants{}, err
	}
	select {
	case o := <-c.done:
		return o.Grants, o.err
	case <-ctx.Done():
		signal(g.wake)
		return Grants{}, context.Cause(ctx)
	case <-t.ctx.Done():
		return Grants{}, errNotLeading
	}
}

// serve registers the prefix in r.Serve as a queue, if necessary. It also runs the first step of
// the backfill, which adds the prefix's existing agents to the queue. Even a call that does not
// wait therefore finds the agents of a small prefix.
func (t *term) serve(ctx context.Context, r Request) error {
	v, err := t.View()
	if err != nil {
		return err
	}
	isDone, err := r.Serve.IsDone(v.Tx())
	if err = errors.Join(err, v.Close()); err != nil || isDone {
		return err
	}
	if _, err := r.Submit(ctx, r.Serve); err != nil {
		return err
	}
	return t.backfill(ctx, r.Serve.Prefix)
}

// enqueue adds a call to its group, and starts the group if necessary.
func (d *Dispatcher) enqueue(t *term, c *call) (*group, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.term != t {
		return nil, errNotLeading
	}
	prefix := c.Claim.Prefix
	g := t.groups[prefix]
	if g == nil {
		g = &group{term: t, mu: &d.mu, prefix: prefix, wake: make(chan struct{}, 1), definitions: definitions{}}
		t.groups[prefix] = g
		t.running.Go(func() { g.run(t.ctx) })
	}
	if len(g.calls) >= maxCalls {
		return nil, hawser.Errorf(hawser.CodeOverloaded, "claim due", prefix.String(), "%d calls are waiting for this prefix, which is the limit", maxCalls)
	}
	for _, earlier := range g.calls {
		if earlier.Claim.Leases[0] == c.Claim.Leases[0] && earlier.Claim.Owner == c.Claim.Owner {
			earlier.isReplaced.Store(true)
		}
	}
	g.calls = append(g.calls, c)
	signal(g.wake)
	return g, nil
}

// OnApplied wakes the waiting calls that the applied entries may affect. If necessary, it also
// wakes the jobs for backfills and for the senders of full inboxes.
func (d *Dispatcher) OnApplied(applied []fsm.Applied) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.term == nil {
		return
	}
	signal(d.term.applied)
	for i := range applied {
		for k, c := range applied[i].Commands {
			switch c.(type) {
			case *fsm.RaiseLevel, *history.ImportEnd, *queue.Serve, *queue.Unserve:
				signal(d.term.backfills)
			case *queue.AwaitInbox:
				d.term.hasNewSenders.Store(true)
				signal(d.term.newSenders)
			}
			for _, prefix := range applied[i].Results[k].Scheduled {
				if g := d.term.groups[prefix]; g != nil {
					signal(g.wake)
				}
			}
		}
	}
}

// Queues is like [queue.Index.Stats] for the latest state, and also counts the waiting calls. The
// error matches hawser.ErrUnavailable if the node does not lead.
func (d *Dispatcher) Queues(namespace, prefix string) ([]hawser.Queue, error) {
	t, err := d.currentTerm()
	if err != nil {
		return nil, err
	}
	v, err := t.View()
	if err != nil {
		return nil, err
	}
	queues, err := queue.Index{Tx: v.Tx()}.Stats(namespace, prefix, t.Now())
	if err = errors.Join(err, v.Close()); err != nil {
		return nil, err
	}
	var calls []*call
	d.mu.Lock()
	for of, g := range t.groups {
		if (namespace == "" || of.Namespace == namespace) && queue.IsUnder(of.Name, prefix) {
			calls = append(calls, g.calls...)
		}
	}
	d.mu.Unlock()
	countWorkers(&queues, slices.DeleteFunc(calls, (*call).isAbandoned))
	return queues, nil
}

// countWorkers counts each waiting call as a worker of the queues that it waits for. A worker of
// durable workflow runs also waits for the queues that have the names which earlier releases gave
// its workflows. Such an old queue is listed only if it holds runs.
func countWorkers(queues *[]hawser.Queue, calls []*call) {
	listed := make(map[queue.ID]bool, len(*queues))
	for _, q := range *queues {
		listed[queue.ID{Namespace: q.Namespace, Prefix: q.Prefix, Topic: q.Topic}] = true
	}
	for _, c := range calls {
		isCurrent := func(t queue.Topic) bool { return strings.HasPrefix(t.Name, queue.RunFormat4) }
		isDurable := c.Claim.Prefix.Name == queue.Runs && slices.ContainsFunc(c.Claim.Topics, isCurrent)
		for _, topic := range c.Claim.Topics {
			if id := c.queueOf(topic); !isDurable || isCurrent(topic) || listed[id] {
				queue.Edit(queues, id, func(q *hawser.Queue) { q.WaitingWorkers++ })
			}
		}
	}
}

// signal sends on a channel with a buffer of one, unless a signal is pending.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
