// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package commit

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/leader"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/queue"
	"github.com/hawserdb/hawser/fsm/twophase"
)

const (
	// tickInterval is the interval at which the scheduler applies the rules of time, while it has transactions.
	tickInterval = 20 * time.Millisecond
	// checkInterval is the interval at which silent sessions end, and all statuses are read again.
	checkInterval = time.Second
	// maxInFlight limits the proposed commands that are not applied yet.
	maxInFlight = 2 * hawser.MaxOpenTxns
)

var errNotLeading error = &hawser.Error{Code: hawser.CodeUnavailable, Op: "transaction", Msg: "this node is not the serving leader at the moment"}

// Coordinator collects votes while its node leads. It is safe for concurrent use.
type Coordinator struct {
	// Start queues a command behind all earlier ones, and returns a function that waits until it is applied.
	// Set it before Run.
	Start func(context.Context, fsm.Command) (wait func() (fsm.Result, error), err error)

	term atomic.Pointer[term]
}

// term is the state of a Coordinator during one term.
type term struct {
	leader.Term
	start func(fsm.Command) (wait func() (fsm.Result, error), err error)
	// inFlight passes each proposed command to the goroutine that waits for it.
	inFlight chan flight
	// isActive has capacity 1, and signals that the scheduler has transactions again.
	isActive chan struct{}

	mu sync.Mutex // guards the fields below
	*scheduler
	sessions map[SessionID]*session
	// view and state serve the reads of one update, and are zero before its first read. failure is the first error of a read.
	view    *fsm.View
	state   twophase.Txns
	failure error
	// isTicking is set while the scheduler gets ticks.
	isTicking, isClosed bool
}

type flight struct {
	command fsm.Command
	wait    func() (fsm.Result, error)
}

func (c *Coordinator) current() (*term, error) {
	if t := c.term.Load(); t != nil {
		return t, nil
	}
	return nil, errNotLeading
}

// Run is the [leader.Job] of the Coordinator. The next leader continues the transactions that have records.
func (c *Coordinator) Run(ctx context.Context, lead leader.Term) {
	t := &term{
		Term: lead, inFlight: make(chan flight, maxInFlight), isActive: make(chan struct{}, 1), sessions: map[SessionID]*session{},
		start: func(command fsm.Command) (func() (fsm.Result, error), error) { return c.Start(ctx, command) },
	}
	t.scheduler = newScheduler(t)
	var waiting sync.WaitGroup
	waiting.Go(t.awaitCommands)
	c.term.Store(t)
	t.keepTime(ctx)
	c.term.Store(nil)
	t.mu.Lock()
	t.closeLocked()
	t.mu.Unlock()
	close(t.inFlight)
	waiting.Wait()
}

// keepTime passes the time to the scheduler until ctx ends.
func (t *term) keepTime(ctx context.Context) {
	checks := time.NewTicker(checkInterval)
	defer checks.Stop()
	var tick <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-checks.C:
			_ = t.update(t.check) // a closed term has nothing to do
			continue
		case <-t.isActive:
		case <-tick:
		}
		tick = nil
		_ = t.update(func() {
			t.tick()
			t.isTicking = len(t.txns) > 0
			if t.isTicking {
				tick = time.After(tickInterval)
			}
		})
	}
}

// check ends the silent sessions. It also reads all statuses again, because not every change has an event.
func (t *term) check() {
	for _, s := range t.sessions {
		if s.isSilent(t.now, sessionTimeout) {
			t.end(s)
		}
	}
	t.wakeAll()
}

// awaitCommands reports the commands that will not be applied. After an unknown outcome, either the result
// still arrives, or the term ends.
func (t *term) awaitCommands() {
	for f := range t.inFlight {
		if _, err := f.wait(); err != nil && hawser.CodeOf(err) != hawser.CodeOutcomeUnknown {
			_ = t.update(func() { t.rejected(f.command, err) }) // a closed term has no transactions
		}
	}
}

// update calls change with the lock held, and then runs the scheduler and sends its messages. It returns an
// error, without calling change, if the term has ended.
func (t *term) update(change func()) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.isClosed {
		return errNotLeading
	}
	t.now = time.Now()
	t.clusterTime = t.Now().UnixNano()
	change()
	t.run()
	t.closeView()
	if t.failure != nil { // the node is stopping, and the messages may rest on a failed read
		t.closeLocked()
		return nil
	}
	t.deliver()
	if !t.isTicking && len(t.txns) > 0 {
		t.isTicking = true
		select {
		case t.isActive <- struct{}{}:
		default:
		}
	}
	return nil
}

// closeLocked ends all sessions, and all waits for transactions without a record.
func (t *term) closeLocked() {
	if t.isClosed {
		return
	}
	t.isClosed = true
	for _, x := range t.unrecorded {
		t.answer(x, fsm.Result{}, hawser.Errorf(hawser.CodeOutcomeUnknown, "transaction", x.id.String(), "the leader has changed before the decision"))
	}
	for _, s := range t.sessions {
		s.isEnded = true
		t.mailed = append(t.mailed, s)
	}
	t.deliver()
}

// OnApplied receives the entries that the local state machine has applied, before it applies further ones.
func (c *Coordinator) OnApplied(applied []fsm.Applied) {
	t := c.term.Load()
	if t == nil {
		return
	}
	_ = t.update(func() { // a closed term needs no results
		t.applied(applied)
		for i := range applied {
			for _, command := range applied[i].Commands {
				if unserve, ok := command.(*queue.Unserve); ok {
					t.endWorkers(unserve.Prefix)
				}
			}
		}
	})
}

// endWorkers ends the sessions that vote for a prefix. Their next sessions register the prefix again.
func (t *term) endWorkers(prefix hawser.AgentID) {
	for len(t.workers[prefix]) > 0 {
		t.end(t.workers[prefix][0])
	}
}

// Tick proposes the commands that are due. The leader calls it before it sweeps transactions, so that a
// timeout names the participants that have voted in memory.
func (c *Coordinator) Tick() {
	if t := c.term.Load(); t != nil {
		_ = t.update(t.tick) // a closed term has nothing to propose
	}
}

// Begin begins a transaction, and returns when it is decided or has a record. It passes the request to submit
// unless the transaction begins in memory. The result is that of the transaction's first command.
func (c *Coordinator) Begin(ctx context.Context, request twophase.BeginTxn, submit func(context.Context, fsm.Command) (fsm.Result, error)) (fsm.Result, error) {
	t, err := c.current()
	if err != nil {
		return fsm.Result{}, err
	}
	for {
		var o *outcome
		var isAnswer bool
		if ended := t.update(func() { o, isAnswer, err = t.arrive(&request) }); ended != nil {
			return fsm.Result{}, ended
		}
		if err != nil {
			return fsm.Result{}, err
		}
		if o == nil {
			return submit(ctx, &request)
		}
		select {
		case <-o.done:
		case <-ctx.Done():
			return fsm.Result{}, &hawser.Error{Code: hawser.CodeOutcomeUnknown, Op: "transaction", Msg: "the call ended before the decision", Err: ctx.Err()}
		}
		if isAnswer {
			return o.result, cmp.Or(o.err, o.result.Err)
		}
	}
}

// Expose returns when every transaction that had the ID and no record is decided or has a record. An empty ID.ID
// selects the whole namespace. Expose returns the term. If the node still leads in that term after a
// linearizable read, no transaction that the read misses had been prepared before the call.
func (c *Coordinator) Expose(ctx context.Context, id hawser.TxnID) (term uint64, err error) {
	t, err := c.current()
	if err != nil {
		return 0, err
	}
	var outcomes []*outcome
	if err := t.update(func() { outcomes = t.exposeAll(id) }); err != nil {
		return 0, err
	}
	for _, o := range outcomes {
		select {
		case <-o.done:
		case <-ctx.Done():
			return 0, &hawser.Error{Code: hawser.CodeDeadline, Op: "transaction", Msg: "the transaction has got no record in time", Err: ctx.Err()}
		}
		if hawser.CodeOf(o.err) == hawser.CodeOutcomeUnknown {
			return 0, errNotLeading
		}
	}
	return t.Number, nil
}

func (t *term) exposeAll(id hawser.TxnID) (outcomes []*outcome) {
	if x := t.unrecorded[id]; x != nil {
		return []*outcome{t.expose(x)}
	}
	if id.ID != "" {
		return nil
	}
	for _, x := range t.txns {
		if x.request != nil && x.id.Namespace == id.Namespace {
			outcomes = append(outcomes, t.expose(x))
		}
	}
	return outcomes
}

// Describe adds the votes in memory to the description of a pending transaction. It does nothing unless the
// node leads.
func (c *Coordinator) Describe(info *hawser.TxnInfo) {
	if t := c.term.Load(); t != nil && info.State == hawser.TxnPending {
		_ = t.update(func() { t.describe(info) }) // a closed term has no votes
	}
}

// HasWorker reports whether a process votes in memory for the agents of a served prefix.
func (c *Coordinator) HasWorker(prefix hawser.AgentID) (has bool) {
	if t := c.term.Load(); t != nil {
		_ = t.update(func() { has = len(t.workers[prefix]) > 0 }) // a closed term has no workers
	}
	return has
}
