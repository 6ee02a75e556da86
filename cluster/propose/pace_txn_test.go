// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package propose

import (
	"math/rand/v2"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/twophase"
)

// txnWorld plays the state machine and the participants of transactions of two agents.
type txnWorld struct {
	*rig
	// away is the max time that a client needs to react.
	away time.Duration

	lock   sync.Mutex
	random *rand.Rand
	queues map[hawser.AgentID][]*openTxn
	open   map[hawser.TxnID]*openTxn
	voters sync.WaitGroup
}

type openTxn struct {
	begin *twophase.BeginTxn
	votes int
	done  chan struct{}
}

func (w *txnWorld) delayLocked() time.Duration {
	return w.away/2 + time.Duration(w.random.Int64N(int64(w.away/2)))
}

// askLocked makes an agent vote in the first transaction of its queue.
func (w *txnWorld) askLocked(agent hawser.AgentID) {
	vote, delay := &twophase.VoteTxn{ID: w.queues[agent][0].begin.ID, Agent: agent, Yes: true}, w.delayLocked()
	w.voters.Go(func() {
		time.Sleep(delay)
		if _, err := w.Submit(w.t.Context(), vote); err != nil {
			w.t.Error(err)
		}
	})
}

// execute applies a command and returns its events.
func (w *txnWorld) execute(command fsm.Command) (events []hawser.Event) {
	w.lock.Lock()
	defer w.lock.Unlock()
	switch c := command.(type) {
	case *twophase.BeginTxn:
		for _, p := range c.Participants {
			events = append(events, hawser.Event{Kind: hawser.EventTxnBegun, Name: p.Agent})
			if w.queues[p.Agent] = append(w.queues[p.Agent], w.open[c.ID]); len(w.queues[p.Agent]) == 1 {
				w.askLocked(p.Agent)
			}
		}
	case *twophase.VoteTxn:
		t := w.open[c.ID]
		if t.votes++; t.votes < len(t.begin.Participants) {
			return nil
		}
		for _, p := range t.begin.Participants {
			events = append(events, hawser.Event{Kind: hawser.EventTxnCommitted, Name: p.Agent})
			if w.queues[p.Agent] = w.queues[p.Agent][1:]; len(w.queues[p.Agent]) > 0 {
				w.askLocked(p.Agent)
			}
		}
		close(t.done)
	}
	return events
}

// transact runs one transaction of two random agents.
func (w *txnWorld) transact(agents int) {
	w.lock.Lock()
	t := &openTxn{begin: &twophase.BeginTxn{ID: hawser.TxnID{Namespace: "default", ID: strconv.Itoa(len(w.open))}}, done: make(chan struct{})}
	for _, n := range w.random.Perm(agents)[:2] {
		t.begin.Participants = append(t.begin.Participants, twophase.TxnTask{Agent: hawser.AgentID{Namespace: "default", Name: strconv.Itoa(n)}})
	}
	w.open[t.begin.ID] = t
	delay := w.delayLocked()
	w.lock.Unlock()
	time.Sleep(delay)
	if _, err := w.Submit(w.t.Context(), t.begin); err != nil {
		w.t.Error(err)
		return
	}
	<-t.done
}

// The Proposer delays an entry until exactly those transaction votes have arrived that the previous
// entry has caused. If it waited for as many commands as the previous entry had, the transactions
// of several clients would take over 10% longer.
func TestPace_Transactions(t *testing.T) {
	for _, tt := range []struct {
		clients, agents int
		away, took      time.Duration
	}{
		{1, 64, entryTime / 4, entryTime * 5 / 2},
		{4, 64, entryTime / 4, entryTime * 15 / 4},
		{16, 16, entryTime / 2, entryTime * 10},
	} {
		paced(t, entryTime, func(t *testing.T, r *rig) {
			w := &txnWorld{rig: r, away: tt.away, random: rand.New(rand.NewPCG(3, 0)), queues: map[hawser.AgentID][]*openTxn{}, open: map[hawser.TxnID]*openTxn{}}
			r.mu.Lock()
			r.took = func(index int, e entry) {
				time.AfterFunc(entryTime, func() {
					a := r.applied(index, e)
					for i, c := range a.Commands {
						a.Results[i].Events = w.execute(c)
					}
					r.OnApplied([]fsm.Applied{a})
				})
			}
			r.mu.Unlock()
			const each = 100
			began := time.Now()
			together(tt.clients, func(int) {
				for range each {
					w.transact(tt.agents)
				}
			})
			w.voters.Wait()
			if took := time.Since(began) / each; took > tt.took {
				t.Errorf("a transaction takes %v, want %+v", took, tt)
			}
		})
	}
}
