// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package txn_test

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/txn"
)

// This file is a minimal model of a transaction's environment: a clock and up to three agents, each
// with a queue, a lock and a version count. The model performs actions and reports those that are
// impossible.

// plan describes one transaction of a test configuration (see [shape]).
type plan struct {
	agents string // one letter per participant, in order
	manual bool
	// quiet lists the agents that have nothing to do after the decision.
	quiet    string
	deadline int64
}

func (p plan) String() string {
	s := p.agents
	if p.manual {
		s += " manual"
	}
	if p.quiet != "" {
		s += " quiet " + p.quiet
	}
	return s
}

// shape is a test configuration: one or two transactions to explore. The first transaction begins
// at once, and the second at any time before its deadline.
type shape struct {
	plans []plan
	// restarts lists the agents whose owner may restart with a new epoch. gone lists the agents for
	// which an operator may acknowledge the decision.
	restarts, gone string
}

func (s shape) String() string {
	var parts []string
	for _, p := range s.plans {
		parts = append(parts, p.String())
	}
	return strings.Join(parts, " and ") + "; restarts " + s.restarts + ", gone " + s.gone
}

// world is a state of the model. It is comparable, so that visited states can be stored as map
// keys.
type world struct {
	clock  int8     // the current time, as an index into the array clock
	txns   [2]int16 // the explorer's number for each transaction's state, or 0 before the transaction begins
	agents [3]agent
	deeds  [2]performed
}

type agent struct {
	epoch    uint8 // the owner's epoch: 1, or 2 after a restart
	versions uint8
	holder   party    // the transaction that holds the lock
	queue    [2]party // the transactions that hold or await the lock, head first
}

// party identifies a transaction in an agent's queue or lock: its index plus 1, or 0 for none.
type party int8

// performed records which actions the model has performed for a transaction. Each action may be
// performed only once.
type performed struct {
	locked, published, discarded, left set
	finished                           bool
}

// set is a bit set of agents.
type set uint8

func (s *set) add(agent int) error {
	if *s&(1<<agent) != 0 {
		return fmt.Errorf("the second time for agent %s", letter(agent))
	}
	*s |= 1 << agent
	return nil
}

func letter(agent int) string { return string(rune('a' + agent)) }

// id returns the id of the agent with the given name.
func id(name string) hawser.AgentID {
	return hawser.AgentID{Namespace: hawser.DefaultNamespace, Name: name}
}

func ids(letters string) (agents []hawser.AgentID) {
	for _, c := range letters {
		agents = append(agents, id(string(c)))
	}
	return agents
}

// enqueue puts a transaction at the end of the queues of its agents.
func (w *world) enqueue(txn int, letters string) {
	for _, c := range letters {
		q := &w.agents[c-'a'].queue
		q[slices.Index(q[:], 0)] = party(1 + txn)
	}
}

// do performs the actions of a step on the model. It returns an error for an action that is
// impossible in the current model state.
func (w *world) do(number int, actions []txn.Action) error {
	for _, a := range actions {
		if err := w.act(number, a); err != nil {
			return fmt.Errorf("%s %s: %w", a.Kind, a.Agent.Name, err)
		}
	}
	return nil
}

func (w *world) act(number int, action txn.Action) error {
	deeds := &w.deeds[number]
	switch action.Kind {
	case txn.Announce, txn.Finish:
		if (action.Agent != hawser.AgentID{}) {
			return fmt.Errorf("it is of the transaction, and names an agent")
		}
		if action.Kind == txn.Finish && deeds.finished {
			return fmt.Errorf("the second time")
		}
		deeds.finished = deeds.finished || action.Kind == txn.Finish
		return nil
	case txn.Lock, txn.Publish, txn.Discard, txn.Leave:
	}
	if len(action.Agent.Name) != 1 {
		return fmt.Errorf("no such agent")
	}
	n := int(action.Agent.Name[0] - 'a')
	a, self := &w.agents[n], party(1+number)
	if action.Kind == txn.Lock {
		if a.holder != 0 || a.queue[0] != self {
			return fmt.Errorf("it is locked, or not the turn of this one: %+v", *a)
		}
		a.holder = self
		return deeds.locked.add(n)
	}
	if holds := a.holder == self; holds != (action.Kind != txn.Leave) {
		return fmt.Errorf("it is locked by this one: %t", holds)
	}
	if action.Kind == txn.Publish {
		a.holder, a.versions = 0, a.versions+1
		return deeds.published.add(n)
	}
	if action.Kind == txn.Discard {
		a.holder = 0
		return deeds.discarded.add(n)
	}
	at := slices.Index(a.queue[:], self)
	if at < 0 {
		return fmt.Errorf("it does not wait there")
	}
	copy(a.queue[at:], a.queue[at+1:])
	a.queue[len(a.queue)-1] = 0
	return deeds.left.add(n)
}

// mayVote reports whether the rest of the system would let ballot b through as a first vote. The
// ballot must come from the agent's owner, and the transaction must be first in the agent's queue.
func (w *world) mayVote(number int, b txn.Ballot) bool {
	a := &w.agents[b.Agent.Name[0]-'a']
	return uint64(a.epoch) == b.Epoch && a.queue[0] == party(1+number)
}

// check returns an error if the actions performed for a transaction do not match its state.
func (w *world) check(number int, t *txn.Txn) error {
	var all, yes set
	resolved := false
	for i := range t.Participants {
		resolved = resolved || t.Participants[i].Resolved
		n := int(t.Participants[i].Agent.Name[0] - 'a')
		all |= 1 << n
		if t.Participants[i].Vote == hawser.VoteYes {
			yes |= 1 << n
		}
		if holds := w.agents[n].holder == party(1+number); holds != (!t.State.Decided() && yes&(1<<n) != 0) {
			return fmt.Errorf("%s: agent %s is locked: %t", t.State, letter(n), holds)
		}
	}
	want := performed{locked: yes, finished: t.Done()}
	switch t.State {
	case hawser.TxnPending, hawser.TxnPrepared:
	case hawser.TxnCommitted:
		want.published, want.left = all, all
		if yes != all {
			return fmt.Errorf("committed with votes of %b only", yes)
		}
	case hawser.TxnAborted:
		want.discarded, want.left = yes, all
	}
	if w.deeds[number] != want {
		return fmt.Errorf("%s: done was %+v, not %+v", t.State, w.deeds[number], want)
	}
	if t.Kept() != (resolved && t.State == hawser.TxnCommitted) {
		return fmt.Errorf("%s: kept: %t", t.State, t.Kept())
	}
	return t.Check()
}
