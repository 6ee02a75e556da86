// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package readindex

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser"
)

// Claim: a poll of the voters confirms the leadership only if a majority answers with exactly the
// term in which the node is the serving leader. The local node counts only if it is a voter. An
// answer with a higher term means that the node no longer leads.
func TestIndexer_MajorityRules(t *testing.T) {
	const ok, down, behind, ahead, other = 5, 0, 4, 6, 99
	for _, c := range []struct {
		self  bool // the local node votes
		terms []uint64
		want  hawser.Code
	}{
		{true, nil, hawser.CodeOK},
		{true, []uint64{ok}, hawser.CodeOK},
		{true, []uint64{down}, hawser.CodeUnavailable},
		{true, []uint64{ok, ok}, hawser.CodeOK},
		{true, []uint64{ok, down}, hawser.CodeOK},
		{true, []uint64{down, ok}, hawser.CodeOK},
		{true, []uint64{behind, ok}, hawser.CodeOK},
		{true, []uint64{down, down}, hawser.CodeUnavailable},
		{true, []uint64{behind, behind}, hawser.CodeUnavailable},
		{true, []uint64{behind, down}, hawser.CodeUnavailable},
		{true, []uint64{other, down}, hawser.CodeUnavailable},
		{true, []uint64{ahead, down}, hawser.CodeNotLeader},
		{true, []uint64{ahead, behind}, hawser.CodeNotLeader},
		{true, []uint64{ok, ok, down, down}, hawser.CodeOK},
		{true, []uint64{ok, down, behind, down}, hawser.CodeUnavailable},
		{true, []uint64{ok, ahead, down, behind}, hawser.CodeNotLeader},
		{true, []uint64{ok, ok, down}, hawser.CodeOK},
		{true, []uint64{ok, down, down}, hawser.CodeUnavailable},
		{false, []uint64{ok, ok, down}, hawser.CodeOK},
		{false, []uint64{ok, down, down}, hawser.CodeUnavailable},
		{false, nil, hawser.CodeUnavailable},
	} {
		t.Run(fmt.Sprint(c.self, c.terms), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var voters []string
				if c.self {
					voters = append(voters, "a")
				}
				for i := range c.terms {
					voters = append(voters, string(rune('b'+i)))
				}
				x := newCluster(t, voters...)
				defer x.Close()
				for i, term := range c.terms {
					x.change(string(rune('b'+i)), func(n *node) {
						switch n.term = term; term {
						case down:
							n.err = errDown
						case other:
							n.term, n.name = 5, "z"
						}
					})
				}
				r := x.read(t.Context(), x.LeaderIndex)
				r.want(t, c.want)
				if r.err == nil && r.index != 100 {
					t.Errorf("index %d, want 100", r.index)
				}
				if r.took > 2*time.Millisecond {
					t.Errorf("took %v, want one round trip of 1 ms", r.took)
				}
			})
		})
	}
}

// Claim: a caller that arrives during a poll of the voters is served by the next poll. One poll
// serves all waiting callers, with the commit index at the poll's start.
func TestIndexer_LateCallersWaitForTheNextRound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newCluster(t, "a", "b", "c")
		defer x.Close()
		for _, v := range []string{"b", "c"} {
			x.change(v, func(n *node) { n.delay = 10 * time.Millisecond })
		}
		first := x.read(t.Context(), x.LeaderIndex)
		time.Sleep(5 * time.Millisecond)
		x.set(&x.commit, 200)
		var late []*reader
		for range 50 {
			late = append(late, x.read(t.Context(), x.LeaderIndex))
		}
		time.Sleep(6 * time.Millisecond) // the first poll of the voters has ended, and the next poll is running
		synctest.Wait()
		first.want(t, hawser.CodeOK)
		if first.index != 100 {
			t.Errorf("first index %d, want that of before the round, 100", first.index)
		}
		x.set(&x.commit, 300)
		for _, r := range late {
			r.waits(t)
		}
		for _, r := range late {
			r.want(t, hawser.CodeOK)
			if r.index != 200 {
				t.Fatalf("late caller's index %d, want 200", r.index)
			}
		}
		for _, v := range []string{"b", "c"} {
			if all, _ := x.asked(v); all != 2 {
				t.Errorf("%s was asked %d times, want twice", v, all)
			}
		}
	})
}

// Claim: a node serves no read unless it is the leader and ready to serve. It also serves none if,
// before or after the poll of the voters, Raft's term differs from the term in which the node
// became ready.
func TestIndexer_OnlyInTheReadyTerm(t *testing.T) {
	for name, change := range map[string]func(*cluster){
		"not ready":         func(c *cluster) { c.ready = 0 },
		"term moved on":     func(c *cluster) { c.term = 6 },
		"ready, older term": func(c *cluster) { c.ready = 4 },
	} {
		for _, when := range []string{"before", "during"} {
			if when == "during" && name != "term moved on" {
				continue
			}
			t.Run(name+" "+when, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					x := newCluster(t, "a", "b", "c")
					defer x.Close()
					locked := func() {
						x.mu.Lock()
						defer x.mu.Unlock()
						change(x)
					}
					if when == "before" {
						locked()
					}
					r := x.read(t.Context(), x.LeaderIndex)
					if when == "during" {
						locked()
					}
					r.want(t, hawser.CodeNotLeader)
				})
			})
		}
	}
}

// Claim: the Indexer does not have the flaw of hashicorp/raft's VerifyLeader. A partitioned leader
// may still receive answers that voters sent before they elected another leader. It does not use
// them for a read that begins after the new leader has committed.
func TestIndexer_IgnoresAnswersToOlderRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newCluster(t, "a", "b", "c")
		defer x.Close()
		for _, v := range []string{"b", "c"} {
			x.change(v, func(n *node) { n.back = 300 * time.Millisecond }) // delay the answer in the network
		}
		early := x.read(t.Context(), x.LeaderIndex)
		time.Sleep(10 * time.Millisecond) // both voters have read their term, which is 5
		for _, v := range []string{"b", "c"} {
			x.change(v, func(n *node) { n.term, n.back = 6, 0 }) // the voters elect another leader, which commits a write
		}
		late := x.read(t.Context(), x.LeaderIndex)
		early.want(t, hawser.CodeOK) // this read began before the write, so it may be served
		late.want(t, hawser.CodeNotLeader)
	})
}

// Claim: delayed answers to an abandoned poll of the voters do not count for the next poll,
// whenever they arrive.
func TestIndexer_AnswersOfAnEndedRoundDoNotCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newCluster(t, "a", "b", "c")
		defer x.Close()
		x.change("b", func(n *node) { n.back = 300 * time.Millisecond })
		x.change("c", func(n *node) { n.delay = 10 * time.Millisecond })
		x.read(t.Context(), x.LeaderIndex).want(t, hawser.CodeOK) // voter c confirms the leadership, while voter b's answer is still in flight
		for _, v := range []string{"b", "c"} {
			x.change(v, func(n *node) { n.term, n.back = 6, 0 })
		}
		x.change("c", func(n *node) { n.err = errDown })
		late := x.read(t.Context(), x.LeaderIndex)
		late.want(t, hawser.CodeNotLeader) // the leader has polled voter b again, and learned of the new term
		if all, _ := x.asked("b"); all != 2 {
			t.Errorf("b was asked %d times, want 2", all)
		}
	})
}

// Claim: under any delays, elections and failures, a successful LeaderIndex covers every write
// committed before the call, including a newer leader's writes.
func TestIndexer_RandomSchedulesNeverStale(t *testing.T) {
	served := 0
	for seed := range 200 {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				random := rand.New(rand.NewPCG(uint64(seed), 2))
				voters := []string{"a", "b", "c", "d", "e"}[:3+2*(seed%2)]
				x := newCluster(t, voters...)
				defer x.Close()
				var committed uint64 = 100 // guarded by x.mu
				shake := func() {
					for _, v := range voters[1:] {
						n := x.nodes[v]
						n.delay = time.Duration(random.IntN(40)) * time.Millisecond
						n.back = time.Duration(random.IntN(200)) * time.Millisecond
						n.err = nil
						if random.IntN(5) == 0 {
							n.err = errDown
						}
					}
				}
				var readers sync.WaitGroup
				for step := range 40 {
					x.mu.Lock()
					shake()
					switch {
					case step < 20: // the node leads and commits
						committed++
						x.commit = committed
					case step == 20: // the node is partitioned, and a new leader commits writes
						for _, i := range random.Perm(len(voters) - 1)[:len(voters)/2+1] {
							x.nodes[voters[i+1]].term = 6
						}
						committed++
					default:
						committed++
					}
					x.mu.Unlock()
					readers.Go(func() {
						before := x.get(&committed)
						index, err := x.LeaderIndex(t.Context())
						if err == nil && index < before {
							t.Errorf("step %d: index %d, but %d was committed before", step, index, before)
						}
						if err == nil {
							x.mu.Lock()
							served++
							x.mu.Unlock()
						}
					})
					time.Sleep(time.Duration(random.IntN(60)) * time.Millisecond)
				}
				readers.Wait()
			})
		})
	}
	if served < 1000 {
		t.Errorf("only %d reads were served: the schedules prove little", served)
	}
}

// Claim: a slow voter delays the confirmation of leadership only until the leader polls the other
// voters. At most one request to the slow voter is in flight, and its late answers reach OnAnswer.
func TestIndexer_SlowVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newCluster(t, "a", "b", "c")
		defer x.Close()
		x.change("b", func(n *node) { n.delay = 400 * time.Millisecond })
		for i := range 100 {
			r := x.read(t.Context(), x.LeaderIndex)
			r.want(t, hawser.CodeOK)
			if r.took > 2*time.Millisecond && (i > 0 || r.took > hedgeDelay+2*time.Millisecond) {
				t.Fatalf("read %d took %v", i, r.took)
			}
			if _, open := x.asked("b"); open > 1 {
				t.Fatalf("%d questions open to one voter", open)
			}
		}
		time.Sleep(400 * time.Millisecond)
		if got := x.answers("b"); got != 1 {
			t.Errorf("%d answers of the slow voter, want 1", got)
		}
	})
}

// Claim: to confirm its leadership, the leader polls only as many voters as it needs. It polls the
// rest if one of them is down, is behind, or answers as another node.
func TestIndexer_AsksNoMoreThanItNeeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newCluster(t, "a", "b", "c", "d", "e")
		defer x.Close()
		total := func() (all int) {
			for _, v := range []string{"b", "c", "d", "e"} {
				n, _ := x.asked(v)
				all += n
			}
			return all
		}
		for range 10 {
			x.read(t.Context(), x.LeaderIndex).want(t, hawser.CodeOK)
		}
		if got := total(); got != 20 {
			t.Errorf("10 rounds asked %d times, want 20", got)
		}
		x.change("b", func(n *node) { n.err = errDown })
		x.change("c", func(n *node) { n.term = 4 })
		x.read(t.Context(), x.LeaderIndex).want(t, hawser.CodeOK)
	})
}

// Claim: a poll of the voters that gets no majority ends after roundTimeout. A caller with an
// earlier deadline returns at that deadline.
func TestIndexer_Bounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newCluster(t, "a", "b", "c")
		defer x.Close()
		for _, v := range []string{"b", "c"} {
			x.change(v, func(n *node) { n.delay = time.Hour })
		}
		short, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		leaves := x.read(short, x.LeaderIndex)
		stays := x.read(t.Context(), x.LeaderIndex)
		leaves.want(t, hawser.CodeDeadline)
		if !errors.Is(leaves.err, context.DeadlineExceeded) || leaves.took != 100*time.Millisecond {
			t.Errorf("%v after %v", leaves.err, leaves.took)
		}
		stays.want(t, hawser.CodeUnavailable)
		if stays.took > 2*roundTimeout {
			t.Errorf("a caller waited %v, want two rounds at most", stays.took)
		}
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		x.read(ended, x.LeaderIndex).want(t, hawser.CodeCanceled)
	})
}

// Claim: a single voter sends no requests.
func TestIndexer_SingleVoterAsksNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newCluster(t, "a")
		defer x.Close()
		r := x.read(t.Context(), x.LeaderIndex)
		r.want(t, hawser.CodeOK)
		if all, _ := x.asked("a"); r.took != 0 || all != 0 {
			t.Errorf("took %v, asked itself %d times", r.took, all)
		}
	})
}

// Claim: a leader polls every voter each second even without readers. A follower sends no polls.
func TestIndexer_Tick(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newCluster(t, "a", "b", "c")
		defer x.Close()
		time.Sleep(10*time.Second + 500*time.Millisecond)
		x.set(&x.ready, 0)
		time.Sleep(10 * time.Second)
		if b, c := x.answers("b"), x.answers("c"); b != 10 || c != 10 {
			t.Errorf("%d and %d answers, want 10 of each", b, c)
		}
	})
}

// Claim: each round polls the voters of the latest configuration.
func TestIndexer_FollowsTheConfiguration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newCluster(t, "a", "b", "c", "d", "e")
		defer x.Close()
		for _, v := range []string{"d", "e", "c"} {
			x.change(v, func(n *node) { n.err = errDown })
		}
		x.read(t.Context(), x.LeaderIndex).want(t, hawser.CodeUnavailable)
		x.mu.Lock()
		x.voters = []string{"a", "b", "c"}
		x.mu.Unlock()
		x.read(t.Context(), x.LeaderIndex).want(t, hawser.CodeOK)
	})
}

// Claim: Sample succeeds once a majority has answered with any term, even before the node is ready.
// It fails if no majority answers.
func TestIndexer_Sample(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newCluster(t, "a", "b", "c")
		x.set(&x.ready, 0)
		x.change("b", func(n *node) { n.term = 2 })
		x.change("c", func(n *node) { n.err = errDown })
		if err := x.Sample(t.Context(), 5); err != nil || x.answers("b") != 1 {
			t.Errorf("Sample: %v, %d answers of b", err, x.answers("b"))
		}
		x.change("b", func(n *node) { n.err = errDown })
		if err := x.Sample(t.Context(), 5); !errors.Is(err, hawser.ErrUnavailable) {
			t.Errorf("Sample without a majority: %v", err)
		}
		x.Close()
		if err := x.Sample(t.Context(), 5); !errors.Is(err, hawser.ErrUnavailable) {
			t.Errorf("Sample after Close: %v", err)
		}
	})
}

// Claim: Close fails waiting and later callers, cancels requests in flight, and waits for all
// goroutines (otherwise the synctest bubble would not end).
func TestIndexer_Close(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newCluster(t, "a", "b", "c")
		for _, v := range []string{"b", "c"} {
			x.change(v, func(n *node) { n.delay = time.Hour })
		}
		running := x.read(t.Context(), x.LeaderIndex)
		waiting := x.read(t.Context(), x.LeaderIndex)
		x.Close()
		x.Close()
		running.want(t, hawser.CodeUnavailable)
		waiting.want(t, hawser.CodeUnavailable)
		x.read(t.Context(), x.LeaderIndex).want(t, hawser.CodeUnavailable)
		for _, v := range []string{"b", "c"} {
			if _, open := x.asked(v); open != 0 {
				t.Errorf("%d questions to %s are open after Close", open, v)
			}
		}
	})
}

// Claim: the number of callers that wait for one round is bounded, and a caller that leaves frees
// its slot.
func TestIndexer_MaxWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newCluster(t, "a", "b", "c")
		defer x.Close()
		x.leader.maxWaiting = 2
		for _, v := range []string{"b", "c"} {
			x.change(v, func(n *node) { n.delay = 100 * time.Millisecond })
		}
		x.read(t.Context(), x.LeaderIndex) // this caller starts a poll of the voters, so later callers wait for the next poll
		x.read(t.Context(), x.LeaderIndex)
		leaving, leave := context.WithCancel(t.Context())
		x.read(leaving, x.LeaderIndex)
		x.read(t.Context(), x.LeaderIndex).want(t, hawser.CodeOverloaded)
		leave()
		synctest.Wait()
		x.read(t.Context(), x.LeaderIndex).want(t, hawser.CodeOK)
	})
}
