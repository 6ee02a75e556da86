// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package commit

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/twophase"
	"github.com/hawserdb/hawser/internal/codec/record"
)

// start is the time at which a world begins. All its transactions have the same deadline.
var (
	start    = time.Unix(1_800_000_000, 0)
	deadline = start.Add(30 * time.Second)
)

// The kinds of agents.
const (
	// owned has an owner that votes in memory, and storing has an owner with stored votes.
	owned, storing = 'o', 'x'
	// served has no owner, so a worker votes for it.
	served = 's'
)

// shape is the configuration of a world.
type shape struct {
	// agents holds the first kind of each agent.
	agents    string
	workers   int
	transfers []transfer
	// balance is the first balance of each agent.
	balance int
}

// transfer moves one coin from the first of its agents to each of the others.
type transfer struct {
	agents            []int
	isManual, isLarge bool
}

// newShape parses transfers such as "ab bca! ba+", in which ! marks a manual transaction, and + large votes.
func newShape(agents, transfers string, balance int) *shape {
	s := &shape{agents: agents, balance: balance, workers: min(strings.Count(agents, string(served)), 1)}
	for text := range strings.FieldsSeq(transfers) {
		t := transfer{isManual: strings.Contains(text, "!"), isLarge: strings.Contains(text, "+")}
		for _, name := range strings.TrimRight(text, "!+") {
			t.agents = append(t.agents, int(name-'a'))
		}
		s.transfers = append(s.transfers, t)
	}
	return s
}

// ledger is an agent's state, and also serves as the hash of that state. Its first byte counts the saves outside
// transactions. Byte i+1 counts the times that transfer i has been applied.
type ledger hawser.Hash

func (l ledger) with(transfer int) ledger {
	l[transfer+1]++
	return l
}

func (s *shape) balanceOf(agent int, l ledger) int {
	balance := s.balance
	for i, t := range s.transfers {
		if t.agents[0] == agent {
			balance -= int(l[i+1]) * (len(t.agents) - 1)
		} else {
			balance += int(l[i+1])
		}
	}
	return balance
}

var smallContent, largeContent = rawContent(1), rawContent(maxCommandBytes/2 + 1)

func rawContent(size int) record.Content {
	data := make([]byte, size)
	return record.Content{Kind: record.Keyframe, Encoding: record.Raw, Size: uint64(size), CRC32C: record.Checksum(data), Data: data}
}

// prepare returns the next state of an agent, or nil if the agent cannot pay.
func (s *shape) prepare(agent, transfer int, state ledger) *history.Save {
	next := state.with(transfer)
	if s.balanceOf(agent, next) < 0 {
		return nil
	}
	save := &history.Save{Agent: agentID(agent), SHA256: hawser.Hash(next), Content: smallContent}
	if s.transfers[transfer].isLarge {
		save.Content = largeContent
	}
	return save
}

// world connects a scheduler to a store, to voters and to initiators. It has no goroutines, and changes only
// through [world.do].
type world struct {
	*shape
	// reader is the model, or machine if that is not nil.
	reader
	model   modelStore
	machine *machine
	leader  *scheduler
	now     time.Time

	// queue holds the proposed commands. unseen holds the results that the scheduler has not received.
	queue  []fsm.Command
	unseen []fsm.Applied
	// refusesNext makes the next proposal fail.
	refusesNext bool

	kinds []byte
	// processes holds the process for the owner of each agent, and then the workers.
	processes []process
	// abandoned lists the sessions that their processes have lost, and the leader has not ended.
	abandoned []*session
	calls     []call
	// saves counts each agent's saves outside transactions.
	saves []byte
	// violation describes the first check that has failed.
	violation string
}

// call is the state of a transfer's initiator.
type call struct {
	// isSent is cleared for a retry. outcome is set while the call waits for a transaction in memory.
	isSent  bool
	outcome *outcome
	// decision is the first decision in the store, or 0.
	decision hawser.TxnState
}

// newWorld returns a world whose voters have attached. m may be nil.
func newWorld(s *shape, m *machine) *world {
	n := len(s.agents)
	w := &world{
		shape: s, machine: m, now: start, kinds: []byte(strings.Repeat(string(served), n)), saves: make([]byte, n),
		model:     modelStore{agents: make([]modelAgent, n), txns: make([]modelTxn, len(s.transfers))},
		processes: make([]process, n+s.workers), calls: make([]call, len(s.transfers)),
	}
	w.reader = &w.model
	if m != nil {
		w.reader = m.reads
	}
	w.leader = newScheduler(w)
	for agent := range n {
		w.save(agent, nil)
		w.replaceOwner(agent, s.agents[agent])
	}
	w.notify()
	for i := range w.processes {
		if i >= n {
			w.connect(i)
		}
		if len(w.processes[i].requests) > 0 {
			w.send(i)
			w.receive(i, false)
		}
	}
	return w
}

func (w *world) failf(format string, args ...any) {
	if w.violation == "" {
		w.violation = fmt.Sprintf(format, args...)
	}
}

func (w *world) propose(c fsm.Command) error {
	if w.refusesNext {
		w.refusesNext = false
		return hawser.ErrOverloaded
	}
	w.queue = append(slices.Clip(w.queue), c)
	return nil
}

// update is the counterpart of [term.update].
func (w *world) update(change func(*scheduler)) {
	s := w.leader
	s.now = w.now
	s.clusterTime = w.now.UnixNano()
	change(s)
	s.run()
	s.mailed = nil
	for i := range w.calls {
		w.takeOutcome(i)
	}
	w.checkScheduler()
}

// takeOutcome ends the wait of a call whose outcome is done. The call retries after an error.
func (w *world) takeOutcome(i int) {
	c := &w.calls[i]
	if c.outcome == nil {
		return
	}
	select {
	case <-c.outcome.done:
	default:
		return
	}
	info := c.outcome.result.Txn
	switch {
	case c.outcome.err != nil:
		c.isSent = false
	case info == nil || info.ID != txnID(i):
		w.failf("transfer %d is answered with %+v", i, c.outcome.result)
	case info.State.Decided() && info.State != c.decision:
		w.failf("transfer %d is reported as %s, but is %s", i, info.State, c.decision)
	}
	c.outcome = nil
}

func (w *world) request(i int) *twophase.BeginTxn {
	b := &twophase.BeginTxn{ID: txnID(i), Manual: w.transfers[i].isManual, Deadline: deadline.UnixNano()}
	for _, agent := range w.transfers[i].agents {
		b.Participants = append(b.Participants, twophase.TxnTask{Agent: agentID(agent), Payload: []byte(b.ID.ID)})
	}
	return b
}

// begin is the counterpart of [Coordinator.Begin].
func (w *world) begin(i int) {
	w.update(func(s *scheduler) {
		b := w.request(i)
		o, isAnswer, err := s.arrive(b)
		switch {
		case err != nil || (o != nil && !isAnswer):
			w.failf("transfer %d is not accepted: %v", i, err)
		case o == nil:
			w.queue = append(slices.Clip(w.queue), b)
		}
		w.calls[i].isSent = true
		w.calls[i].outcome = o
	})
}

// apply applies a command, without notifying the scheduler.
func (w *world) apply(c fsm.Command) {
	res := w.model.apply(w.now.UnixNano(), c)
	if w.machine != nil {
		want := res
		res = w.machine.apply(w.now, c)
		w.model.expireAll(res.Events)
		w.compareStores(c, &res, &want)
	}
	w.unseen = append(slices.Clip(w.unseen), fsm.Applied{Commands: []fsm.Command{c}, Results: []fsm.Result{res}})
	w.checkBooks(res.Events)
}

func (w *world) applyNext() {
	c := w.queue[0]
	w.queue = w.queue[1:]
	w.apply(c)
}

func (w *world) notify() {
	unseen := w.unseen
	w.unseen = nil
	w.update(func(s *scheduler) { s.applied(unseen) })
}

// reject rejects the oldest queued command.
func (w *world) reject() {
	c := w.queue[0]
	w.queue = w.queue[1:]
	if b, ok := c.(*twophase.BeginTxn); ok && len(b.Arrival.Seen) == 0 {
		w.calls[txnIndex(b.ID.ID)].isSent = false
		return
	}
	w.update(func(s *scheduler) { s.rejected(c, hawser.ErrOverloaded) })
}

// save writes to an agent without the knowledge of its voter.
func (w *world) save(agent int, labels map[string]string) {
	a := &w.model.agents[agent]
	var state ledger
	if a.head() > 0 {
		state = a.state()
	}
	state[0]++
	w.saves[agent]++
	w.apply(&history.Save{
		Agent: agentID(agent), Request: history.Request{Nonce: hawser.Nonce{1, state[0]}, Seen: a.head()}, Fence: a.fence(), IfUnowned: !a.isClaimed,
		SHA256: hawser.Hash(state), Content: smallContent, Labels: labels,
	})
}

// replaceOwner ends an agent's claim, if it has one, and gives the agent the new kind.
func (w *world) replaceOwner(agent int, kind byte) {
	a := &w.model.agents[agent]
	if a.isClaimed {
		w.apply(&claim.EndLease{Lease: hawser.LeaseID{byte(agent), byte(a.epoch), 1}})
	}
	w.abandon(agent)
	w.processes[agent] = process{}
	w.kinds[agent] = kind
	if kind == served {
		return
	}
	lease := hawser.LeaseID{byte(agent), byte(a.epoch + 1), 1}
	w.apply(&claim.OpenLease{Lease: lease, Instance: "owner", TTL: time.Minute})
	w.apply(&claim.Acquire{Resource: claim.Of(agentID(agent)), Lease: lease})
	if kind == owned {
		w.processes[agent].seats[agent] = seat{fence: a.fence(), version: a.head(), state: a.state()}
		w.connect(agent)
	}
}

// replaceLeader loses everything that is not applied.
func (w *world) replaceLeader() {
	w.now = w.now.Add(time.Millisecond)
	for _, c := range w.queue {
		if b, ok := c.(*twophase.BeginTxn); ok {
			w.calls[txnIndex(b.ID.ID)].isSent = false
		}
	}
	for i := range w.calls {
		if c := &w.calls[i]; c.outcome != nil {
			c.isSent = false
			c.outcome = nil
		}
	}
	w.queue = nil
	w.unseen = nil
	w.abandoned = nil
	w.leader = newScheduler(w)
	for i := range w.processes {
		if w.processes[i].session != nil {
			w.connect(i)
		}
	}
}

// storedCommand returns the next command of an owner with stored votes, or nil.
func (w *world) storedCommand(agent int) fsm.Command {
	id, a := agentID(agent), &w.model.agents[agent]
	status := w.model.voterStatus(id)
	for i := range w.model.txns {
		t := &w.model.txns[i]
		at := t.Participant(id)
		switch {
		case at < 0:
		case t.State.Decided() && !t.Participants[at].Acknowledged:
			return &twophase.AcknowledgeTxn{ID: t.ID, Agent: id, Committed: t.State == hawser.TxnCommitted, Fence: a.fence()}
		case t.State == hawser.TxnPending && t.begunRev == status.Turn && !status.IsLocked && !status.Owes && w.now.Before(deadline):
			state := w.prepare(agent, i, a.state())
			if state != nil {
				state.Expect = new(a.head())
			}
			return &twophase.VoteTxn{ID: t.ID, Agent: id, Yes: state != nil, Fence: a.fence(), State: state}
		}
	}
	return nil
}

// pass advances the time. It omits [term.check], so that a missing wake-up causes a deadlock.
func (w *world) pass(d time.Duration) {
	w.now = w.now.Add(d)
	w.update((*scheduler).tick)
}
