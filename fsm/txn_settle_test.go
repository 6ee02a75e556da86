// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"errors"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/cut"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/queue"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/twophase"
	"github.com/hawserdb/hawser/fsm/txnlog"
)

// settleTester proposes the commands of a leader that collects votes in memory.
type settleTester struct{ stallTester }

// runSettle runs a test with the agents of a [stallTester]. It then checks the store, an archive, and the
// independence from batching.
func runSettle(t *testing.T, name string, test func(s settleTester)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		s := settleTester{stallTester{newQueueTester(t, table.Level11), table.Level11}}
		s.do(&queue.Serve{Prefix: agentID("chat"), Votes: true})
		for _, name := range []string{seller, fees, buyer, "other"} {
			s.do(s.saving(name))
		}
		test(s)
		fsm.CheckStore(t, s.m)
		checkArchive(t, s.m)
		g := queueGenerator{queueTester: s.queueTester, rng: rand.New(rand.NewPCG(1, 1))}
		g.checkBatching()
	})
}

// arrive returns a copy of a request that begins in the leader's memory now.
func (s settleTester) arrive(request *twophase.BeginTxn) *twophase.BeginTxn {
	b := *request
	s.serial++
	b.Arrival = twophase.Arrival{Attempt: uint64(s.stamp/1e3) + s.serial, InMemory: 1<<len(b.Participants) - 1}
	for _, task := range b.Participants {
		a, _ := s.agent(task.Agent.Name)
		b.Arrival.Seen = append(b.Arrival.Seen, a.Head)
	}
	return &b
}

func (s settleTester) arriving(names ...string) *twophase.BeginTxn {
	return s.arrive(s.beginning(names...))
}

// settling returns the command in which all participants of a transaction without a record vote yes.
func (s settleTester) settling(b *twophase.BeginTxn) *twophase.SettleTxn {
	c := &twophase.SettleTxn{Begin: b}
	for i, task := range b.Participants {
		a, _ := s.agent(task.Agent.Name)
		c.Votes = append(c.Votes, twophase.MemoryVote{Participant: uint64(i), Yes: true, Fence: s.fence(a.ID.Name), Base: a.Live, State: s.saving(a.ID.Name)})
	}
	return c
}

func (s settleTester) head(name string) (head *table.VersionRecord) {
	a, _ := s.agent(name)
	s.see(func(v *fsm.View) (err error) {
		head, err = v.Tx().Record(a.ID, a.Live)
		return err
	})
	return head
}

func (s settleTester) wantCommit(c fsm.Command) *hawser.TxnInfo {
	s.t.Helper()
	res := s.do(c)
	if res.Repeated || res.Txn.State != hawser.TxnCommitted {
		s.t.Fatalf("got %+v, want a new commit", res.Txn)
	}
	return res.Txn
}

// wantUnchanged applies a command that must have the given code, and must change nothing.
func (s settleTester) wantUnchanged(c fsm.Command, want hawser.Code) fsm.Result {
	s.t.Helper()
	before := s.m.Info().Revision
	res := s.try(c)
	if hawser.CodeOf(res.Err) != want || s.m.Info().Revision != before {
		s.t.Fatalf("got %v at revision %d, want the code %s at revision %d", res.Err, s.m.Info().Revision, want, before)
	}
	return res
}

func (s settleTester) wantRepeat(c fsm.Command, first *hawser.TxnInfo) {
	s.t.Helper()
	res := s.wantUnchanged(c, hawser.CodeOK)
	if !res.Repeated || res.Txn.ID != first.ID || res.Txn.Attempt != first.Attempt || res.Txn.State != first.State {
		s.t.Fatalf("got %+v, want a repeat of %+v", res.Txn, first)
	}
}

// Claim: neither a yes nor a no counts if its agent has changed since the vote, and the error names that agent.
func TestSettle_RefusesOutdatedVotes(t *testing.T) {
	storeYes := func(s settleTester) hawser.TxnID {
		vote := s.voting(s.begin(time.Minute, seller, fees), seller)
		vote.Quiet = false
		return s.do(vote).Txn.ID
	}
	for name, tt := range map[string]struct {
		change func(settleTester, *twophase.MemoryVote)
		want   hawser.Code
	}{
		"a save":                 {func(s settleTester, _ *twophase.MemoryVote) { s.do(s.saving(seller)) }, hawser.CodeConflict},
		"a base of another hash": {func(_ settleTester, v *twophase.MemoryVote) { v.BaseHash = hawser.Hash{1} }, hawser.CodeConflict},
		"a claim":                {func(s settleTester, _ *twophase.MemoryVote) { s.claim(seller) }, hawser.CodeBusy},
		"a quarantine":           {func(s settleTester, _ *twophase.MemoryVote) { s.quarantine(seller) }, hawser.CodeRefused},
		"a stored yes":           {func(s settleTester, _ *twophase.MemoryVote) { storeYes(s) }, hawser.CodeTxnLocked},
		"an open decision": {func(s settleTester, _ *twophase.MemoryVote) {
			s.do(&twophase.DecideTxn{ID: storeYes(s), Reason: "canceled"})
		}, hawser.CodeTxnLocked},
		"a new owner": {func(s settleTester, v *twophase.MemoryVote) {
			release := s.claim(seller)
			v.Fence = s.fence(seller)
			release()
			s.claim(seller)
		}, hawser.CodeFenced},
	} {
		for kind, yes := range map[string]bool{"a yes after ": true, "a no after ": false} {
			runSettle(t, kind+name, func(s settleTester) {
				c := s.settling(s.arriving(buyer, seller))
				if !yes {
					c.Votes = []twophase.MemoryVote{{Participant: 1, Base: c.Votes[1].Base}}
				}
				tt.change(s, &c.Votes[len(c.Votes)-1])
				err := s.wantUnchanged(c, tt.want).Err
				if refusal, ok := errors.AsType[*twophase.VoteError](err); !ok || refusal.Agent.Name != seller {
					s.t.Errorf("got %#v, want a vote error of the seller", err)
				}
			})
		}
	}
}

// Claim: the command commits nothing that only a faulty leader or worker would propose.
func TestSettle_RefusesInvalidCommands(t *testing.T) {
	for name, edit := range map[string]func(*twophase.SettleTxn){
		"a missing vote":       func(c *twophase.SettleTxn) { c.Votes = c.Votes[:1] },
		"a doubled vote":       func(c *twophase.SettleTxn) { c.Votes = append(c.Votes, c.Votes[1]) },
		"no such participant":  func(c *twophase.SettleTxn) { c.Votes[1].Participant = 2 },
		"no arrival":           func(c *twophase.SettleTxn) { c.Begin.Arrival = twophase.Arrival{} },
		"no attempt":           func(c *twophase.SettleTxn) { c.Begin.Arrival.Attempt = 0 },
		"a manual transaction": func(c *twophase.SettleTxn) { c.Begin.Manual = true },
	} {
		runSettle(t, name, func(s settleTester) {
			c := s.settling(s.arriving(buyer, seller))
			edit(c)
			s.wantUnchanged(c, hawser.CodeInvalid)
		})
	}
	runSettle(t, "a worker's vote for an agent that is not served", func(s settleTester) {
		s.wantUnchanged(s.settling(s.arriving(buyer, "other")), hawser.CodeRefused)
	})
	runSettle(t, "a worker's yes for a finished agent", func(s settleTester) {
		s.do(s.saving(seller, "hawser.finished=true"))
		s.wantUnchanged(s.settling(s.arriving(buyer, seller)), hawser.CodeRefused)
	})
}

// Claim: a transaction without a record answers the repeats of its request, also those with new votes.
func TestSettle_Repeats(t *testing.T) {
	runSettle(t, "a commit holds its id in a tiny log until its deadline", func(s settleTester) {
		s.do(&txnlog.Configure{Namespace: "default", MaxBytes: 1})
		request := s.beginning(buyer, seller)
		first := s.wantCommit(s.settling(s.arrive(request)))
		s.stamp = request.Deadline - int64(time.Second)
		if s.do(&txnlog.Trim{Namespace: "default"}).More {
			s.t.Error("the trim reports more work, although it cannot remove the entry")
		}
		s.wantRepeat(s.settling(s.arrive(request)), first)
		s.wantRepeat(request, first)
		other := *request
		other.Deadline++
		s.wantUnchanged(s.settling(s.arrive(&other)), hawser.CodeRequestMismatch)
		s.stamp = request.Deadline
		s.do(&txnlog.Trim{Namespace: "default"})
		s.wantUnchanged(request, hawser.CodeRequestExpired)
	})
	runSettle(t, "an id that commits once", func(s settleTester) {
		request := s.beginning(buyer, seller)
		request.Once = true
		refused := s.arrive(request)
		abort := s.do(&twophase.SettleTxn{Begin: refused, Votes: []twophase.MemoryVote{{Base: s.head(buyer).Number}}}).Txn
		s.wantRepeat(s.settling(s.arrive(refused)), abort)
		request.Deadline++
		first := s.wantCommit(s.settling(s.arrive(request)))
		s.pass(time.Hour)
		request.Deadline = s.stamp + int64(time.Second)
		s.wantRepeat(s.settling(s.arrive(request)), first)
	})
	runSettle(t, "a record", func(s settleTester) {
		request := s.beginning(buyer, seller)
		recorded := s.arrive(request)
		pending := s.do(recorded).Txn
		if pending.Attempt != recorded.Arrival.Attempt {
			s.t.Errorf("the record has the attempt %d, want %d", pending.Attempt, recorded.Arrival.Attempt)
		}
		s.wantRepeat(s.settling(s.arrive(request)), pending)
	})
	runSettle(t, "a restored log", func(s settleTester) {
		request := s.beginning(buyer, seller)
		first := s.wantCommit(s.settling(s.arrive(request)))
		restored := settleTester{stallTester{queueTester: &queueTester{importer: restore(s.t, s.m)}}}
		restored.wantRepeat(restored.settling(restored.arrive(request)), first)
	})
}

// Claim: a step's transaction without a record needs the step's fence, and commits once in all repeats.
func TestSettle_Steps(t *testing.T) {
	inStep := func(s settleTester) *twophase.BeginTxn {
		b := s.beginning(buyer, seller)
		b.Deadline += int64(s.serial)
		b.Step = &twophase.StepCall{Agent: agentID(buyer), Fence: s.fence(buyer), After: s.head(buyer).Number}
		return b
	}
	runSettle(t, "a repeat under a new owner", func(s settleTester) {
		release := s.claim(buyer)
		late := s.arrive(inStep(s))
		first := s.wantCommit(s.settling(s.arrive(inStep(s))))
		release()
		s.claim(buyer)
		s.wantRepeat(s.settling(s.arrive(inStep(s))), first)
		s.wantUnchanged(s.settling(late), hawser.CodeFenced)
		s.do(s.saving(buyer))
		s.wantCommit(s.settling(s.arrive(inStep(s))))
	})
	runSettle(t, "a repeat replaces the record of the previous command", func(s settleTester) {
		s.claim(buyer)
		replaced := s.do(inStep(s)).Txn.ID
		s.wantCommit(s.settling(s.arrive(inStep(s))))
		var logged []hawser.TxnInfo
		s.see(func(v *fsm.View) error {
			logged = loggedTxns(s.t, v, "")
			return nil
		})
		if len(logged) != 2 || logged[0].ID != replaced || logged[0].State != hawser.TxnAborted {
			s.t.Errorf("the log has %+v, want the abort and the commit", logged)
		}
	})
}

// Claim: a transaction aborts if it has ended since its arrival, even with valid votes.
func TestSettle_EndedSinceArrival(t *testing.T) {
	for reason, end := range map[string]func(settleTester){
		"deadline": func(s settleTester) { s.pass(time.Minute) },
		"deleted": func(s settleTester) {
			s.do(s.deleting(seller))
			s.do(s.saving(seller))
		},
		"cut": func(s settleTester) {
			k := s.do(&cut.MakeCut{Name: agentID("k"), Agents: []string{seller}}).Cut
			s.do(&cut.RollbackCut{Cut: k.Name, Revision: uint64(k.Revision), Request: history.Request{Nonce: nonce("back")}})
		},
	} {
		runSettle(t, reason, func(s settleTester) {
			voted, recorded := s.arriving(buyer, seller), s.arriving(buyer, seller)
			end(s)
			for _, c := range []fsm.Command{s.settling(voted), recorded} {
				if got := s.do(c).Txn; got.State != hawser.TxnAborted || !strings.Contains(got.Reason, reason) {
					s.t.Errorf("%T: got %+v, want an abort", c, got)
				}
			}
			s.wantCommit(s.settling(s.arriving(buyer, seller)))
		})
	}
}

// Claim: a vote in memory commits a stored one. Its agent votes in memory again once the leader has acknowledged
// the decision, which needs an agent without an owner.
func TestSettle_BothFormsOfVotes(t *testing.T) {
	runSettle(t, "served", func(s settleTester) {
		b := s.arriving(buyer, seller)
		s.do(b)
		votes := s.settling(b).Votes
		stored := s.voting(b.ID, seller)
		stored.Quiet = false
		s.do(stored)
		s.wantUnchanged(&twophase.SettleTxn{ID: b.ID, Attempt: b.Arrival.Attempt + 1, Votes: votes[:1]}, hawser.CodeNotFound)
		s.wantCommit(&twophase.SettleTxn{ID: b.ID, Attempt: b.Arrival.Attempt, Votes: votes[:1]})
		for _, name := range []string{buyer, seller} {
			if got := s.head(name).Txn; got != b.ID.ID {
				s.t.Errorf("the newest version of %s belongs to the transaction %q, want %q", name, got, b.ID.ID)
			}
		}
		acknowledge := &twophase.AcknowledgeTxn{ID: b.ID, Agent: agentID(seller), Committed: true, IfUnowned: true}
		release := s.claim(seller)
		s.wantUnchanged(acknowledge, hawser.CodeBusy)
		release()
		s.wantUnchanged(s.settling(s.arriving(seller)), hawser.CodeTxnLocked)
		s.do(acknowledge)
		s.wantCommit(s.settling(s.arriving(seller)))
	})
}

// Claim: a commit without a claim keeps a served agent's wake time, its place in the queue, and its backoff.
func TestSettle_KeepsTheSchedule(t *testing.T) {
	runSettle(t, "wake time", func(s settleTester) {
		s.do(s.saving(seller, "hawser.wake=1800000060000", "step=7"))
		before := s.head(seller)
		s.wantCommit(s.settling(s.arriving(seller)))
		s.wantCommit(s.settling(s.arriving(seller)))
		want := map[string]string{hawser.LabelWake: before.Labels[hawser.LabelWake], "hawser.last-save": "2"}
		if got := s.head(seller).Labels; !maps.Equal(got, want) {
			s.t.Errorf("got the labels %v, want %v", got, want)
		}
		s.wantClaims(s.claiming("chat", 3, ""))
		s.pass(time.Minute)
		s.wantClaims(s.claiming("chat", 3, ""), seller)
	})
	runSettle(t, "place", func(s settleTester) {
		for _, name := range []string{seller, buyer} {
			s.do(s.saving(name, "hawser.wake=0"))
			s.pass(time.Second)
		}
		s.wantCommit(s.settling(s.arriving(seller)))
		s.wantClaims(s.claiming("chat", 2, ""), seller, buyer)
	})
	runSettle(t, "backoff", func(s settleTester) {
		s.do(s.saving(seller, "hawser.wake=0"))
		due := s.wantClaims(s.claiming("chat", 1, ""), seller).Due[0]
		s.do(&queue.Postpone{Agent: due.Agent, Fence: due.Token, Delay: time.Minute})
		s.do(&claim.EndLease{Lease: due.Lease})
		s.wantCommit(s.settling(s.arriving(seller)))
		s.wantClaims(s.claiming("chat", 1, ""))
		s.pass(time.Minute)
		if got := s.wantClaims(s.claiming("chat", 1, ""), seller).Due[0].Failures; got != 1 {
			s.t.Errorf("got %d failures, want 1", got)
		}
	})
}

// Claim: the aborts that unblock an agent's queue apply only if that agent has stored votes.
func TestSettle_EarlyAborts(t *testing.T) {
	for kind, inMemory := range map[string]uint64{"stored votes": 0, "votes in memory": 1} {
		begin := func(s settleTester, timeout time.Duration, names ...string) hawser.TxnID {
			b := s.beginning(names...)
			b.Deadline = s.stamp + int64(timeout)
			b.Arrival = twophase.Arrival{Attempt: s.serial, InMemory: inMemory}
			return s.do(b).Txn.ID
		}
		check := func(s settleTester, cause string, id hawser.TxnID) {
			if inMemory == 0 {
				s.wantNoVote(cause, id)
			} else {
				s.wantPending(id)
			}
		}
		runSettle(t, "a quarantine with "+kind, func(s settleTester) {
			s.quarantine(seller)
			id := begin(s, time.Minute, fees, seller)
			begin(s, time.Minute, fees, buyer)
			s.pass(time.Second)
			check(s, "quarantined", id)
			s.pass(49 * time.Second)
			s.wantNoVote("quarantined", id)
		})
		runSettle(t, "an overload with "+kind, func(s settleTester) {
			s.claim(seller)
			var ids []hawser.TxnID
			for range 3 {
				ids = append(ids, begin(s, 10*time.Second, seller))
				s.pass(400 * time.Millisecond)
			}
			s.pass(8800 * time.Millisecond)
			check(s, "overloaded", ids[1])
		})
	}
}
