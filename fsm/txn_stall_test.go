// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/queue"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/twophase"
	"github.com/hawserdb/hawser/internal/layout"
	"github.com/hawserdb/hawser/internal/testutil"
)

// The served agents of a [stallTester].
const seller, fees, buyer = "chat/seller", "chat/fees", "chat/buyer"

// stallTester drives transactions whose participants cannot vote.
type stallTester struct {
	*queueTester
	level uint32
}

// atLevels9And10 runs a test at both levels, and checks the store and the independence from batching.
func atLevels9And10(t *testing.T, name string, test func(s stallTester)) {
	t.Helper()
	for _, level := range []uint32{table.Level9, table.Level10} {
		t.Run(fmt.Sprint(name, " at level ", level), func(t *testing.T) {
			s := stallTester{newQueueTester(t, level), level}
			s.do(&queue.Serve{Prefix: agentID("chat"), Votes: true})
			for _, name := range []string{seller, fees, buyer, "other"} {
				s.do(s.saving(name))
			}
			test(s)
			fsm.CheckStore(t, s.m)
			g := queueGenerator{queueTester: s.queueTester, rng: rand.New(rand.NewPCG(1, 1))}
			g.checkBatching()
		})
	}
}

func (s stallTester) begin(timeout time.Duration, names ...string) hawser.TxnID {
	b := s.beginning(names...)
	b.Deadline = s.stamp + int64(timeout)
	return s.do(b).Txn.ID
}

func (s stallTester) quarantine(name string) {
	s.do(s.saving(layout.RecordName(name), "action=quarantine"))
}

func (s stallTester) lift(name string) { s.do(s.saving(layout.RecordName(name), "action=release")) }

func (s stallTester) deleting(name string) *history.Delete {
	return &history.Delete{Agent: agentID(name), Request: s.request(name)}
}

func (s stallTester) claim(name string) (release func()) {
	lease := s.newLease()
	s.do(&claim.OpenLease{Lease: lease, Instance: "owner", TTL: time.Minute})
	s.do(&claim.Acquire{Resource: claim.Of(agentID(name)), Lease: lease})
	return func() { s.do(&claim.EndLease{Lease: lease}) }
}

// pass advances the time, and sweeps as the leader does.
func (q *queueTester) pass(d time.Duration) {
	q.stamp += int64(d)
	for {
		var due []hawser.TxnID
		q.see(func(v *fsm.View) (err error) {
			due, err = v.DueTxns(time.Time{}, time.Unix(0, q.stamp))
			return err
		})
		if len(due) == 0 {
			return
		}
		q.do(&twophase.SweepTxns{IDs: due})
	}
}

func (s stallTester) info(id hawser.TxnID) (info hawser.TxnInfo) {
	s.see(func(v *fsm.View) (err error) {
		info, err = v.Txns().Lookup(id)
		return err
	})
	return info
}

func (s stallTester) wantPending(ids ...hawser.TxnID) {
	s.t.Helper()
	for _, id := range ids {
		if got := s.info(id); got.State != hawser.TxnPending {
			s.t.Fatalf("%s is %s (%s), want it pending", id, got.State, got.Reason)
		}
	}
}

// wantNoVote fails unless the seller has a transient no vote with the cause. Below level 10, the
// transactions must be pending.
func (s stallTester) wantNoVote(cause string, ids ...hawser.TxnID) {
	s.t.Helper()
	if s.level < table.Level10 {
		s.wantPending(ids...)
		return
	}
	for _, id := range ids {
		got := s.info(id)
		isCause := func(p hawser.TxnParticipant) bool {
			isTransient := p.Vote == hawser.VoteNo && strings.HasPrefix(p.Reason, "it is in the middle of a step")
			return isTransient && p.Agent.Name == seller && strings.Contains(p.Reason, cause)
		}
		if !slices.ContainsFunc(got.Participants, isCause) {
			s.t.Fatalf("got %+v, want a transient no vote with %q", got, cause)
		}
	}
}

// Claim: every kind of delete aborts the transactions that wait for the agent's vote, and no others.
func TestStall_Delete(t *testing.T) {
	for name, edit := range map[string]func(stallTester, *history.Delete){
		"permanent":    func(stallTester, *history.Delete) {},
		"to the trash": func(_ stallTester, d *history.Delete) { d.Keep = true },
		"purge":        func(_ stallTester, d *history.Delete) { d.Purge = true },
		"of an owner":  func(s stallTester, _ *history.Delete) { s.claim(seller) },
		"by the owner": func(s stallTester, d *history.Delete) {
			s.claim(seller)
			d.Fence = s.fence(seller)
		},
	} {
		atLevels9And10(t, name, func(s stallTester) {
			first := s.begin(time.Minute, fees, seller)
			healthy := s.begin(time.Minute, fees, buyer)
			last := s.begin(time.Minute, fees, seller)
			s.do(s.voting(first, fees))
			d := s.deleting(seller)
			edit(s, d)
			s.do(d)
			s.wantNoVote("deleted", first, last)
			s.wantPending(healthy)
		})
	}
	atLevels9And10(t, "without a version", func(s stallTester) {
		s.do(s.deleting(seller))
		s.claim(seller)
		voted := s.begin(time.Minute, fees, seller)
		waiting := s.begin(time.Minute, seller)
		s.do(s.voting(voted, seller))
		s.do(&history.Delete{Agent: agentID(seller), Request: history.Request{Nonce: nonce("again")}})
		s.wantNoVote("deleted", waiting)
		s.wantPending(voted)
	})
	atLevels9And10(t, "before the end of the revoked claim", func(s stallTester) {
		s.claim(seller)
		s.do(s.deleting(seller))
		id := s.begin(time.Minute, fees, seller)
		s.pass(0)
		s.wantNoVote("deleted", id)
	})
	atLevels9And10(t, "an earlier agent with the same name", func(s stallTester) {
		s.do(s.deleting(seller))
		release := s.claim(seller)
		id := s.begin(time.Minute, fees, seller)
		release()
		s.pass(time.Second)
		s.wantPending(id)
	})
	atLevels9And10(t, "an owner that stops before its first save", func(s stallTester) {
		release := s.claim("chat/new")
		id := s.begin(time.Minute, "chat/new")
		release()
		s.pass(time.Second)
		s.wantPending(id)
		s.pass(time.Minute)
		reason := s.info(id).Participants[0].Reason
		if got := reason == "the agent does not exist"; got != (s.level == table.Level10) {
			s.t.Errorf("got the reason %q", reason)
		}
	})
}

// Claim: one command aborts a bounded part of a long queue, and sweeps abort the rest. A new agent with the
// same name keeps its own transactions.
func TestStall_LongQueue(t *testing.T) {
	atLevels9And10(t, "delete", func(s stallTester) {
		var ids []hawser.TxnID
		for range 300 {
			ids = append(ids, s.begin(time.Minute, fees, seller, buyer))
		}
		if got := len(s.do(s.deleting(seller)).Events); got > 257 {
			s.t.Errorf("the delete has %d events, want at most 257", got)
		}
		s.do(s.saving(seller))
		later := s.begin(time.Minute, seller)
		s.pass(0)
		s.wantNoVote("deleted", ids...)
		s.wantPending(later)
	})
}

// Claim: a transaction stops waiting for a quarantined agent once it has ten seconds left or blocks another
// transaction at a healthy agent, in any order of events.
func TestStall_Quarantine(t *testing.T) {
	for name, test := range map[string]func(s stallTester) hawser.TxnID{
		"before the begin": func(s stallTester) hawser.TxnID {
			s.quarantine(seller)
			id := s.begin(10*time.Second, fees, seller)
			s.pass(0)
			return id
		},
		"after the begin": func(s stallTester) hawser.TxnID {
			s.begin(time.Minute, seller)
			id := s.begin(10*time.Second, fees, seller)
			s.quarantine(seller)
			return id
		},
		"time passes": func(s stallTester) hawser.TxnID {
			s.quarantine(seller)
			id := s.begin(time.Minute, fees, seller)
			s.pass(50*time.Second - 1)
			s.wantPending(id)
			s.pass(1)
			return id
		},
		"another queues up later": func(s stallTester) hawser.TxnID {
			s.quarantine(seller)
			id := s.begin(time.Minute, fees, seller)
			s.pass(time.Second)
			s.do(s.voting(id, fees))
			s.wantPending(id)
			s.wantPending(s.begin(time.Minute, fees, buyer))
			return id
		},
		"another waits already": func(s stallTester) hawser.TxnID {
			id := s.begin(time.Minute, fees, seller)
			s.begin(time.Minute, fees)
			s.quarantine(seller)
			return id
		},
		"it becomes first later": func(s stallTester) hawser.TxnID {
			s.quarantine(seller)
			first := s.begin(time.Minute, fees)
			id := s.begin(time.Minute, fees, seller)
			s.begin(time.Minute, fees)
			s.do(s.voting(first, fees))
			return id
		},
		"the other participant recovers": func(s stallTester) hawser.TxnID {
			s.quarantine(seller)
			s.quarantine(fees)
			id := s.begin(time.Minute, fees, seller)
			s.begin(time.Minute, fees)
			s.pass(time.Second)
			s.wantPending(id)
			s.lift(fees)
			return id
		},
		"a running agent stops": func(s stallTester) hawser.TxnID {
			release := s.claim(seller)
			s.quarantine(seller)
			id := s.begin(10*time.Second, fees, seller)
			s.pass(time.Second)
			s.wantPending(id)
			release()
			return id
		},
		"the prefix is served later": func(s stallTester) hawser.TxnID {
			s.do(&queue.Unserve{Prefix: agentID("chat")})
			s.backfill()
			s.quarantine(seller)
			id := s.begin(10*time.Second, fees, seller)
			s.pass(time.Second)
			s.wantPending(id)
			s.do(&queue.Serve{Prefix: agentID("chat"), Votes: true})
			s.backfill()
			return id
		},
	} {
		atLevels9And10(t, name, func(s stallTester) { s.wantNoVote("quarantined", test(s)) })
	}
}

// Claim: all other transactions keep waiting.
func TestStall_OthersWait(t *testing.T) {
	for name, test := range map[string]func(s stallTester) hawser.TxnID{
		"the quarantine ends": func(s stallTester) hawser.TxnID {
			s.quarantine(seller)
			id := s.begin(time.Minute, fees, seller)
			s.pass(time.Second)
			s.lift(seller)
			s.begin(time.Minute, fees)
			return id
		},
		"the agent has voted": func(s stallTester) hawser.TxnID {
			id := s.begin(time.Minute, fees, seller)
			s.do(s.voting(id, seller))
			s.quarantine(seller)
			s.begin(time.Minute, fees)
			return id
		},
		"the agent is not served": func(s stallTester) hawser.TxnID {
			s.quarantine("other")
			id := s.begin(time.Minute, fees, "other")
			s.begin(time.Minute, fees)
			return id
		},
		"the worker is missing": func(s stallTester) hawser.TxnID {
			s.begin(54500*time.Millisecond, seller)
			id := s.begin(55500*time.Millisecond, fees, seller)
			s.begin(time.Minute, fees, seller)
			return id
		},
	} {
		atLevels9And10(t, name, func(s stallTester) {
			id := test(s)
			s.pass(54 * time.Second)
			s.pass(time.Second)
			s.wantPending(id)
		})
	}
}

// rush begins n transactions of the claimed seller with the default timeout, 400 ms apart.
func (s stallTester) rush(n int, others ...string) (ids []hawser.TxnID) {
	s.claim(seller)
	for range n {
		ids = append(ids, s.begin(10*time.Second, append([]string{seller}, others...)...))
		s.pass(400 * time.Millisecond)
	}
	return ids
}

// Claim: after a timeout, an agent's turn skips the transactions that are about to time out.
func TestStall_Overload(t *testing.T) {
	atLevels9And10(t, "a timeout starts it, and aborts prolong it", func(s stallTester) {
		ids := s.rush(25)
		s.wantNoVote("overloaded", ids[1:3]...)
		s.wantPending(ids[3:]...)
		if s.level < table.Level10 {
			return
		}
		for i := 3; i < 12; i += 2 {
			s.pass(700 * time.Millisecond)
			s.begin(10*time.Second, seller)
			s.do(s.voting(ids[i], seller)) // it was not aborted during its turn
			s.wantNoVote("overloaded", ids[i+1])
			s.pass(100 * time.Millisecond)
		}
	})
	atLevels9And10(t, "no timeout", func(s stallTester) {
		ids := s.rush(3)
		s.pass(8700 * time.Millisecond)
		s.do(s.voting(ids[0], seller))
		s.wantPending(ids[1:]...)
	})
	atLevels9And10(t, "the last transaction stays", func(s stallTester) {
		ids := s.rush(3)
		s.pass(8800 * time.Millisecond)
		s.wantNoVote("overloaded", ids[1])
		s.wantPending(ids[2])
	})
	atLevels9And10(t, "the agent has voted", func(s stallTester) {
		ids := s.rush(1, buyer)
		ids = append(ids, s.begin(10*time.Second, seller), s.begin(10*time.Second, seller))
		s.do(s.voting(ids[0], seller))
		s.pass(9600 * time.Millisecond)
		s.wantPending(ids[1:]...)
	})
	atLevels9And10(t, "a longer timeout", func(s stallTester) {
		s.claim(seller)
		first := s.begin(time.Minute, seller)
		long := s.begin(time.Minute, seller)
		s.begin(2*time.Minute, seller)
		s.pass(48 * time.Second)
		s.begin(10*time.Second, seller)
		s.pass(10 * time.Second)
		s.do(s.voting(first, seller))
		s.wantPending(long)
	})
	atLevels9And10(t, "it ends", func(s stallTester) {
		s.rush(1)
		s.pass(3 * time.Second)
		ids := []hawser.TxnID{s.begin(10*time.Second, seller), s.begin(10*time.Second, seller), s.begin(10*time.Second, seller)}
		s.pass(6600 * time.Millisecond)
		s.pass(3 * time.Second)
		s.do(s.voting(ids[0], seller))
		s.wantPending(ids[1:]...)
		if a, _ := s.agent(seller); a.Stall != (table.Stall{}) {
			s.t.Errorf("got %+v, want no stall", a.Stall)
		}
	})
}

// Claim: after any commands and the leader's sweep, no transaction waits for a quarantined agent against the
// rule, and each no vote for a quarantine had one. The result does not depend on batching.
func TestStall_MatchesRecomputation(t *testing.T) {
	testutil.SkipUnderRace(t)
	rng := rand.New(rand.NewPCG(testutil.Seed(t), 3))
	s := stallTester{newQueueTester(t, table.Level10), table.Level10}
	s.do(&queue.Serve{Prefix: agentID("chat"), Votes: true})
	g := &voteGenerator{queueTester: s.queueTester, rng: rng}
	isQuarantined := map[string]bool{}
	aborts := 0
	for range 1500 {
		name := pick(rng, voteAgents...)
		var c fsm.Command
		switch n := rng.IntN(20); {
		case n == 0:
			isQuarantined[name] = rng.IntN(3) == 0
			c = s.saving(layout.RecordName(name), map[bool]string{true: "action=quarantine", false: "action=release"}[isQuarantined[name]])
		case n < 4:
			b := s.beginning(name, pick(rng, voteAgents...))
			b.Deadline = s.stamp + rng.Int64N(20e9)
			c = b
		default:
			c = g.command(name)
		}
		if _, isUnserve := c.(*queue.Unserve); isUnserve {
			continue
		}
		for _, e := range s.try(c).Events {
			if !strings.HasPrefix(e.Reason, `"`+e.Name.Name+`"`) || !strings.HasSuffix(e.Reason, "quarantined") {
				continue
			}
			aborts++
			if !isQuarantined[e.Name.Name] || e.Name.Name == "other" {
				t.Fatalf("%T %+v has aborted %s: %s", c, c, e.Txn, e.Reason)
			}
		}
		s.pass(time.Duration(rng.Int64N(4e8)))
		s.checkNoneStalled(isQuarantined)
	}
	if aborts < 3 {
		t.Errorf("quarantines have aborted only %d transactions", aborts)
	}
	fsm.CheckStore(t, s.m)
	g.checkBatching()
}

// checkNoneStalled fails if a transaction waits for a quarantined, unclaimed agent although it must not.
func (s stallTester) checkNoneStalled(isQuarantined map[string]bool) {
	s.see(func(v *fsm.View) error {
		infos, err := v.Txns().List(hawser.DefaultNamespace, "", hawser.MaxPage)
		for _, info := range infos {
			isBlocked := false
			mustEnd := info.DeadlineAt.UnixNano()-s.stamp <= int64(10*time.Second)
			for _, p := range info.Participants {
				a, err := v.Tx().Agent(p.Agent)
				if err != nil {
					return err
				}
				if isQuarantined[p.Agent.Name] && p.Agent.Name != "other" {
					isBlocked = isBlocked || (p.Vote == hawser.VoteNone && !a.Busy)
				} else if a.Queued > 1 && p.Waiting.IsZero() {
					mustEnd = true
				}
			}
			if info.State == hawser.TxnPending && isBlocked && mustEnd {
				return fmt.Errorf("%+v still waits", info)
			}
		}
		return err
	})
}
