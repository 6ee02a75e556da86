// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package lease

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/leader"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/cut"
	"github.com/hawserdb/hawser/fsm/history"
)

// cluster fakes the log and the state machine.
type cluster struct {
	t *testing.T
	m *Manager
	// job is the Raft term in which the Manager's job runs. stepDown stops that job and waits for
	// it.
	job      leader.Term
	stepDown func()

	mu      sync.Mutex
	term    uint64
	leases  []claim.LeaseInfo
	ended   []claim.EndedHold
	waiters []hawser.Waiter
	health  map[hawser.LeaseID]hawser.HealthState
	// submitted records the submitted commands and their arrival times. The field fail is the error
	// that each submission returns. The field more is the value of Result.More for the next command
	// that ends a lease.
	submitted []submission
	fail      error
	more      bool
	hang      bool // submitted commands get no response
	round     func(context.Context) error
}

type submission struct {
	at      time.Time
	command fsm.Command
}

func start(t *testing.T) *cluster {
	t.Helper()
	c := &cluster{t: t, round: func(context.Context) error { return nil }, stepDown: func() {}}
	c.m = New(Config{
		Self: "n1", View: func() (View, error) { return view{c}, nil },
		Round: func(ctx context.Context) error {
			c.mu.Lock()
			round := c.round
			c.mu.Unlock()
			return round(ctx)
		},
		ReadyTerm: func() uint64 { c.mu.Lock(); defer c.mu.Unlock(); return c.term },
		Health: func(_ hawser.AgentID, l hawser.LeaseID) hawser.HealthState {
			c.mu.Lock()
			defer c.mu.Unlock()
			return c.health[l]
		},
	})
	return c
}

func (c *cluster) apply(cmd fsm.Command, res fsm.Result) {
	c.m.OnApplied([]fsm.Applied{{Commands: []fsm.Command{cmd}, Results: []fsm.Result{res}}})
}

// set runs change while holding the lock.
func (c *cluster) set(change func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change()
}

// nth returns the nth submitted command.
func (c *cluster) nth(n int) fsm.Command {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.submitted[n].command
}

// lead makes the node lead in a term, until the next term or the end of the test. It returns once
// the existing leases are loaded.
func (c *cluster) lead(term uint64) {
	c.stepDown()
	c.set(func() { c.term = term })
	c.apply(&fsm.LeaderStart{Term: term, Node: "n1"}, fsm.Result{})
	ctx, cancel := context.WithCancel(c.t.Context())
	c.job = leader.Term{Number: term, Submit: c.submit, Logger: slog.New(slog.DiscardHandler)}
	var running sync.WaitGroup
	running.Go(func() { c.m.Run(ctx, c.job) })
	c.stepDown = func() { cancel(); running.Wait() }
	c.m.advance(ctx, c.job, 0)
	synctest.Wait()
}

func (c *cluster) open(id hawser.LeaseID, ttl time.Duration) {
	c.apply(&claim.OpenLease{Lease: id, TTL: ttl}, fsm.Result{})
}

func (c *cluster) submit(ctx context.Context, cmd fsm.Command) (fsm.Result, error) {
	c.mu.Lock()
	c.submitted = append(c.submitted, submission{time.Now(), cmd})
	if c.hang {
		c.mu.Unlock()
		<-ctx.Done()
		return fsm.Result{}, ctx.Err()
	}
	res, err := fsm.Result{Released: true, More: c.more}, c.fail
	c.more = false
	c.mu.Unlock()
	if err == nil {
		c.apply(cmd, res)
	}
	return res, err
}

// ends returns the arrival times of the commands, relative to since.
func (c *cluster) ends(since time.Time) (after []time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range c.submitted {
		after = append(after, s.at.Sub(since))
	}
	return after
}

type view struct{ c *cluster }

func (v view) Leases(after hawser.LeaseID, limit int) (leases []claim.LeaseInfo, _ error) {
	v.c.mu.Lock()
	defer v.c.mu.Unlock()
	for _, l := range v.c.leases {
		if slices.Compare(l.ID[:], after[:]) > 0 && len(leases) < limit {
			leases = append(leases, l)
		}
	}
	return leases, nil
}

func (v view) EndedHolds() ([]claim.EndedHold, error) {
	v.c.mu.Lock()
	defer v.c.mu.Unlock()
	return v.c.ended, nil
}

func (v view) HoldsOf(hawser.LeaseID, int) ([]hawser.Resource, error) {
	return []hawser.Resource{claimed}, nil
}

func (v view) Waiters(hawser.Resource, int) ([]hawser.Waiter, error) {
	v.c.mu.Lock()
	defer v.c.mu.Unlock()
	return slices.Clone(v.c.waiters), nil
}
func (v view) Close() error { return nil }

var (
	l1, l2  = hawser.LeaseID{1}, hawser.LeaseID{2}
	claimed = hawser.Resource{Kind: hawser.ResourceClaim, Name: hawser.AgentID{Namespace: "default", Name: "a"}}
)

func within(t *testing.T, got []time.Duration, want time.Duration) {
	t.Helper()
	if len(got) != 1 || got[0] < want || got[0] > want+2*tick {
		t.Fatalf("ended after %v, expected once after %s", got, want)
	}
}

// A lease that is never renewed ends one TTL after it was opened, through a command that carries
// the leader's term. A renewed lease ends one TTL after the last renewal was received.
func TestManager_ExpiresATTLAfterTheLastRenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t)
		c.lead(5)
		begin := time.Now()
		c.open(l1, time.Second)
		for range 10 {
			time.Sleep(300 * time.Millisecond)
			if r, err := c.m.Renew(t.Context(), renewalOf(l1)); err != nil || len(r.Expired) > 0 {
				t.Fatal(r, err)
			}
		}
		time.Sleep(5 * time.Second)
		within(t, c.ends(begin), 4*time.Second)
		if e, ok := c.nth(0).(*claim.EndLease); !ok || e.Lease != l1 || e.Term != 5 {
			t.Errorf("%+v", c.nth(0))
		}
		if r, err := c.m.Renew(t.Context(), renewalOf(l1, l2)); err != nil || !slices.Equal(r.Expired, []hawser.LeaseID{l1, l2}) {
			t.Errorf("%+v, %v", r, err)
		}
	})
}

// A renewal that arrives before the deadline is acknowledged, even if its read index round ends
// after the deadline. A renewal that arrives while the leader is proposing to end the lease waits
// for the outcome, and is rejected once the lease has ended.
func TestManager_RenewalsAroundTheDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t)
		c.lead(5)
		c.open(l1, time.Second)
		c.set(func() { c.round = func(context.Context) error { time.Sleep(700 * time.Millisecond); return nil } })
		time.Sleep(900 * time.Millisecond)
		if r, err := c.m.Renew(t.Context(), renewalOf(l1)); err != nil || len(r.Expired) > 0 {
			t.Fatal(r, err)
		}
		c.set(func() {
			c.round = func(context.Context) error { return nil }
			c.fail = errors.New("no majority")
		})
		time.Sleep(400 * time.Millisecond) // the lease has now expired, and the leader is retrying the command that ends it
		done := make(chan Renewed)
		go func() {
			r, err := c.m.Renew(t.Context(), renewalOf(l1))
			if err != nil {
				t.Error(err)
			}
			done <- r
		}()
		time.Sleep(time.Second)
		select {
		case r := <-done:
			t.Fatalf("answered %+v while the outcome was open", r)
		default:
		}
		c.set(func() { c.fail = nil })
		if r := <-done; len(r.Expired) != 1 {
			t.Errorf("%+v", r)
		}
	})
}

// A new leader gives every lease a full TTL from the start of its term, regardless of the time that
// was left. It immediately resumes ending a partly ended lease.
func TestManager_NewTermResetsTTLs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t)
		c.lead(5)
		c.open(l1, 2*time.Second)
		time.Sleep(1900 * time.Millisecond)
		c.set(func() {
			c.leases = []claim.LeaseInfo{{ID: l1, TTL: 2 * time.Second}, {ID: l2, TTL: time.Second, Ended: true}}
		})
		begin := time.Now()
		c.lead(6)
		time.Sleep(10 * time.Second)
		got := c.ends(begin)
		if len(got) != 2 || got[0] > 2*tick {
			t.Fatalf("ends at %v", got)
		}
		within(t, got[1:], 2*time.Second)
		if e := c.nth(1).(*claim.EndLease); e.Lease != l1 || e.Term != 6 {
			t.Errorf("%+v", e)
		}
	})
}

// A leader that steps down while it ends a lease wakes the callers that wait for the outcome, and
// proposes nothing more. When it leads again, the lease has its full TTL.
func TestManager_StepsDownInTheMiddle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t)
		c.lead(5)
		c.open(l1, time.Second)
		c.set(func() { c.hang = true })
		time.Sleep(1100 * time.Millisecond)
		told := make(chan error, 1)
		go func() {
			_, err := c.m.Renew(t.Context(), renewalOf(l1))
			told <- err
		}()
		synctest.Wait()
		if len(told) > 0 {
			t.Fatalf("answered %v while the end is being proposed", <-told)
		}
		c.stepDown()
		if err := <-told; !errors.Is(err, hawser.ErrNotLeader) {
			t.Error(err)
		}
		time.Sleep(time.Minute)
		if n := len(c.ends(time.Now())); n != 1 {
			t.Errorf("%d proposals", n)
		}
		c.set(func() {
			c.hang, c.submitted = false, nil
			c.leases = []claim.LeaseInfo{{ID: l1, TTL: time.Second}}
		})
		begin := time.Now()
		c.lead(7)
		time.Sleep(5 * time.Second)
		within(t, c.ends(begin), time.Second)
	})
}

// When another node begins its term as leader, this node discards its lease table. It rejects
// renewals and proposes nothing more.
func TestManager_AnotherLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t)
		c.lead(5)
		c.open(l1, time.Second)
		c.apply(&fsm.LeaderStart{Term: 6, Node: "n2"}, fsm.Result{})
		time.Sleep(3 * time.Second)
		if got := c.ends(time.Now()); len(got) != 0 {
			t.Errorf("proposed %v", got)
		}
		if _, err := c.m.Renew(t.Context(), renewalOf(l1)); !errors.Is(err, hawser.ErrNotLeader) {
			t.Error(err)
		}
	})
}

// A renewal is not acknowledged if the leader changes during the renewal's read index round.
func TestManager_LeaderChangesDuringTheRound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t)
		c.lead(5)
		c.open(l1, time.Second)
		c.set(func() {
			c.round = func(context.Context) error {
				c.apply(&fsm.LeaderStart{Term: 7, Node: "n1"}, fsm.Result{})
				return nil
			}
		})
		if r, err := c.m.Renew(t.Context(), renewalOf(l1)); !errors.Is(err, hawser.ErrNotLeader) {
			t.Error(r, err)
		}
	})
}

// If the manager's periodic check runs more than 100 ms late, every lease deadline is extended by
// that delay, because the paused process could not receive renewals.
func TestManager_PausesDoNotCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t)
		c.lead(5)
		begin := time.Now()
		c.open(l1, time.Second)
		time.Sleep(500 * time.Millisecond)
		c.m.advance(t.Context(), c.job, 3*time.Second)
		c.m.advance(t.Context(), c.job, lateTick) // a delay of exactly lateTick does not count as a pause
		time.Sleep(9 * time.Second)
		within(t, c.ends(begin), 4*time.Second)
	})
}

// A holder learns that its claim was revoked, regardless of the command that revoked it.
func TestManager_ReportsEveryRevocation(t *testing.T) {
	for _, command := range []fsm.Command{
		&claim.EndClaim{}, &history.Save{}, &history.SaveAll{}, &history.Rollback{}, &cut.RollbackCut{}, &history.Delete{},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := start(t)
			c.lead(5)
			c.open(l1, time.Second)
			c.apply(command, fsm.Result{Events: []hawser.Event{{Kind: hawser.EventClaimEnded, Name: claimed.Name, Lease: l1, Token: 7, Reason: "why"}}})
			if r, err := c.m.Renew(t.Context(), renewalOf(l1)); err != nil || len(r.Ended) != 1 || r.Ended[0].Reason != "why" {
				t.Errorf("%T: %+v, %v", command, r, err)
			}
		})
	}
}

// After a claim or lock is revoked, the next holder gets the resource once the deadline that the
// old holder had at the revocation has passed. This happens even though the old holder's lease
// stays alive. Every renewal reports the revocation to the old holder. If that holder acknowledges
// the revocation, the leader proposes nothing.
func TestManager_EndedHolds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t)
		c.set(func() {
			c.ended = []claim.EndedHold{{Resource: claimed, Lease: l2, Token: 3}}
			c.leases = []claim.LeaseInfo{{ID: l2, TTL: time.Second}}
		})
		c.lead(5)
		c.open(l1, time.Second)
		keep := func() (ended int) {
			r, err := c.m.Renew(t.Context(), renewalOf(l1, l2))
			if err != nil || len(r.Expired) > 0 {
				t.Fatal(r, err)
			}
			return len(r.Ended)
		}
		if n := keep(); n != 1 {
			t.Fatalf("%d ended holds are told", n)
		}
		c.apply(&claim.Release{Resource: claimed, Lease: l2}, fsm.Result{Released: true})
		end := fsm.Result{Events: []hawser.Event{{Kind: hawser.EventClaimEnded, Name: claimed.Name, Lease: l1, Token: 7, Reason: "why"}}}
		begin := time.Now()
		c.apply(&claim.EndClaim{Agent: claimed.Name}, end)
		for range 4 {
			if n := keep(); n != 1 {
				t.Fatalf("%d ended holds are told", n)
			}
			time.Sleep(200 * time.Millisecond)
		}
		for range 5 {
			keep()
			time.Sleep(200 * time.Millisecond)
		}
		within(t, c.ends(begin), time.Second)
		if s := c.nth(0).(*claim.Succeed); s.Token != 7 || s.Term != 5 || s.Resource != claimed {
			t.Errorf("%+v", s)
		}
	})
}

// If the command that ends a lease does not release all of its claims and locks, the command is
// repeated until none is left.
func TestManager_EndsInPieces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t)
		c.lead(5)
		c.open(l1, time.Second)
		c.set(func() { c.more = true })
		time.Sleep(3 * time.Second)
		if n := len(c.ends(time.Now())); n != 2 {
			t.Errorf("%d proposals", n)
		}
	})
}

// Waiters are ranked by priority, then by health, then by the newest version of the agent that each
// waiter has seen, and then by waiting time.
func TestManager_Ranking(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t)
		c.lead(5)
		first, second, third := hawser.LeaseID{11}, hawser.LeaseID{12}, hawser.LeaseID{13}
		waiters := []hawser.Waiter{{Lease: first, Priority: 1}, {Lease: second}, {Lease: third}}
		c.set(func() { c.waiters = waiters })
		for _, w := range waiters {
			c.open(w.Lease, time.Minute)
		}
		if got := c.m.Ranking(claimed); got != nil {
			t.Errorf("ranked %v though nobody follows", got)
		}
		followed := []Followed{{Lease: third, Agent: claimed.Name, Version: 9}, {Lease: second, Agent: claimed.Name, Version: 8}}
		if _, err := c.m.Renew(t.Context(), Renewal{Followed: followed, IsOwn: anyone}); err != nil {
			t.Fatal(err)
		}
		c.open(l1, time.Second)
		time.Sleep(2 * time.Second)
		want := []hawser.LeaseID{first, third, second}
		if got := c.nth(0).(*claim.EndLease).Rankings; len(got) != 1 || !slices.Equal(got[0].Candidates, want) {
			t.Errorf("ranked %+v, expected %v", got, want)
		}
		fourth := hawser.LeaseID{14}
		c.set(func() {
			c.waiters = []hawser.Waiter{{Lease: first, Priority: 1}, {Lease: second}, {Lease: third}, {Lease: fourth}}
			c.health = map[hawser.LeaseID]hawser.HealthState{
				first: hawser.HealthUnhealthy, second: hawser.HealthHealthy, third: hawser.HealthDegrading, // the fourth waiter sends no health report
			}
		})
		if got, want := c.m.Ranking(claimed), []hawser.LeaseID{first, second, fourth, third}; !slices.Equal(got, want) {
			t.Errorf("ranked %v by health, expected %v", got, want)
		}
	})
}

func anyone(string) bool { return true }

func renewalOf(leases ...hawser.LeaseID) Renewal { return Renewal{Leases: leases, IsOwn: anyone} }

// An open lease is confirmed while the end of another lease of the same renewal is being proposed.
func TestManager_OpenLeasesDoNotWaitForAnEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t)
		c.lead(5)
		c.open(l1, time.Second)
		c.open(l2, time.Minute)
		c.set(func() { c.hang = true })
		time.Sleep(1100 * time.Millisecond)
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if r, err := c.m.Renew(ctx, renewalOf(l1, l2)); err != nil || !slices.Equal(r.Expired, []hawser.LeaseID{l1}) {
			t.Errorf("got %+v, %v; want only the first lease as expired", r, err)
		}
	})
}

// Only the identity that opened a lease renews it, also if another one repeats the command before a new
// leader has loaded the lease.
func TestManager_RenewsOnlyOwnLeases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t)
		c.set(func() { c.leases = []claim.LeaseInfo{{ID: l1, TTL: time.Second, Owner: "ann"}} })
		begin := time.Now()
		c.lead(5)
		c.apply(&claim.OpenLease{Lease: l1, TTL: time.Second, Owner: "bob"}, fsm.Result{Repeated: true})
		c.apply(&claim.OpenLease{Lease: l2, TTL: time.Second, Owner: "bob"}, fsm.Result{})
		bobs := Renewal{Leases: []hawser.LeaseID{l1, l2}, IsOwn: func(owner string) bool { return owner == "bob" }}
		for range 4 {
			if r, err := c.m.Renew(t.Context(), bobs); err != nil || !slices.Equal(r.Expired, []hawser.LeaseID{l1}) {
				t.Fatalf("got %+v, %v; want only the other identity's lease as expired", r, err)
			}
			time.Sleep(500 * time.Millisecond)
		}
		within(t, c.ends(begin), time.Second)
	})
}
