// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package digest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/leader"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/halt"
)

func mark(index uint64, text string) fsm.Mark {
	return fsm.Mark{Index: index, Digest: xxhash.Sum64String(text)}
}

// group simulates a log and the replicas that apply it, inside one synctest bubble.
type group struct {
	t      *testing.T
	mu     sync.Mutex // guards all below, and the nodes
	leader int
	// stepDown ends the leader's job.
	stepDown context.CancelFunc
	index    uint64
	nodes    []*node
	voters   int
	checks   int
}

// node is one simulated replica. It records the result of applying each entry as a string.
type node struct {
	id      string
	marks   fsm.Marks
	checker *Checker
	halted  error
	silent  bool
	delay   time.Duration
	// A slow node lags, and applies entries only on request.
	slow   bool
	behind []func()
}

func newGroup(t *testing.T, n int) *group {
	t.Helper()
	g := &group{t: t, voters: n}
	for i := range n {
		g.nodes = append(g.nodes, &node{id: fmt.Sprintf("n%d", i+1)})
	}
	for i, n := range g.nodes {
		checker, err := New(Config{
			Self: n.id, Marks: func() (fsm.Marks, error) {
				defer g.lock()()
				return n.marks, nil
			},
			Peers: groupPeers{g},
			Halt: func(err error) {
				defer g.lock()()
				if n.halted = err; g.leader == i {
					g.stepDown()
				}
			},
			Logger: slog.New(slog.DiscardHandler),
		})
		if err != nil {
			t.Fatal(err)
		}
		n.checker = checker
		checker.Start()
	}
	g.lead(0)
	return g
}

// lead makes the given node the only leader.
func (g *group) lead(node int) {
	ctx, stepDown := context.WithCancel(g.t.Context())
	g.set(func() { g.leader, g.stepDown = node, stepDown })
	go g.nodes[node].checker.Propose(ctx, leader.Term{Logger: slog.New(slog.DiscardHandler), Submit: g.submit})
}

func (g *group) submit(_ context.Context, c fsm.Command) (fsm.Result, error) {
	g.apply("check", c.(*fsm.CheckDigest))
	defer g.lock()()
	g.checks++
	return fsm.Result{}, nil
}

// lock locks the group and returns the unlock function.
func (g *group) lock() (unlock func()) {
	g.mu.Lock()
	return g.mu.Unlock
}

// set runs change while holding the lock.
func (g *group) set(change func()) {
	defer g.lock()()
	change()
}

func (g *group) close() {
	g.stepDown()
	for _, n := range g.nodes {
		n.checker.Close()
	}
}

// apply applies one entry on all replicas. The string effect represents the entry's change to the
// state. A non-empty others[i] replaces effect on replica i, so that this replica diverges.
func (g *group) apply(effect string, check *fsm.CheckDigest, others ...string) {
	defer g.lock()()
	g.index++
	for i, n := range g.nodes {
		if n.halted != nil {
			continue
		}
		own, index := effect, g.index
		if i < len(others) && others[i] != "" {
			own = others[i]
		}
		step := func() { n.apply(index, own, check) }
		if n.slow {
			n.behind = append(n.behind, step)
			continue
		}
		step()
	}
}

func (n *node) apply(index uint64, effect string, check *fsm.CheckDigest) {
	n.marks.Applied = fsm.Mark{Index: index, Digest: xxhash.Sum64String(fmt.Sprint(n.marks.Applied.Digest, index, effect))}
	applied := fsm.Applied{Index: index, Digest: n.marks.Applied.Digest, Commands: []fsm.Command{&fsm.LeaderStart{}}}
	if check != nil {
		applied.Commands = append(applied.Commands, check)
		n.marks.Checked = n.marks.Applied
	}
	n.checker.OnApplied([]fsm.Applied{applied})
}

type groupPeers struct{ g *group }

func (p groupPeers) Voters() []string {
	defer p.g.lock()()
	var ids []string
	for _, n := range p.g.nodes[:p.g.voters] {
		ids = append(ids, n.id)
	}
	return ids
}

func (g *group) find(id string) (a *Checker, delay time.Duration, deaf bool) {
	defer g.lock()()
	for _, n := range g.nodes {
		if n.id == id {
			return n.checker, n.delay, n.silent || n.halted != nil
		}
	}
	return nil, 0, false
}

func (p groupPeers) Compare(ctx context.Context, id string, own fsm.Mark) (uint64, bool, error) {
	n, delay, deaf := p.g.find(id)
	if n == nil {
		return 0, false, errors.New("no such node")
	}
	if deaf {
		delay = time.Hour
	}
	select {
	case <-time.After(delay):
	case <-ctx.Done():
		return 0, false, ctx.Err()
	}
	digest, known := n.Compare("somebody", own)
	return digest, known, nil
}

// swap installs the donor's state on a node.
func (g *group) swap(node, donor int) {
	g.t.Helper()
	g.set(func() { g.nodes[node].marks = g.nodes[donor].marks })
	if err := g.nodes[node].checker.OnSwapped(); err != nil {
		g.t.Fatal(err)
	}
}

// check waits, and then asserts each node's status: "ok", "held" if the node rejects writes, or
// "stopped" if it has halted.
func (g *group) check(after time.Duration, want string) {
	g.t.Helper()
	time.Sleep(after)
	synctest.Wait()
	defer g.lock()()
	var got []string
	for _, n := range g.nodes {
		how := "ok"
		if n.halted != nil {
			how = "stopped"
			if stopped, ok := errors.AsType[*halt.Error](n.halted); !ok || stopped.Reason != halt.Diverged {
				g.t.Errorf("%s stopped with %v", n.id, n.halted)
			}
		} else if err := n.checker.Held(); err != nil {
			how = "held"
			if !errors.Is(err, hawser.ErrUnavailable) {
				g.t.Errorf("%s is held by %v", n.id, err)
			}
		}
		got = append(got, how)
	}
	if strings.Join(got, " ") != want {
		g.t.Fatalf("nodes are %q, want %q", strings.Join(got, " "), want)
	}
}

func TestChecker(t *testing.T) {
	for _, c := range []struct {
		name string
		run  func(g *group)
	}{
		{"replicas that agree go on", func(g *group) {
			for range 10 {
				g.apply("a save", nil)
				g.check(700*time.Millisecond, "ok ok ok")
			}
			if g.checks < 6 || g.checks > 8 {
				g.t.Errorf("%d checks in 7 s", g.checks)
			}
		}},
		{"one write has two checks: one that covers it, one that tells", func(g *group) {
			g.apply("a save", nil, "", "", "another")
			g.check(time.Minute, "ok ok stopped")
			if g.checks != 2 {
				g.t.Errorf("%d checks of one write", g.checks)
			}
			g.apply("a save", nil)
			g.check(time.Minute, "ok ok stopped")
			if g.checks != 4 {
				g.t.Errorf("%d checks of two writes", g.checks)
			}
		}},
		{"a leader that steps down leaves it to the next", func(g *group) {
			g.apply("a save", nil, "", "", "another")
			g.check(checkInterval, "ok ok ok")
			g.stepDown()
			g.check(time.Minute, "ok ok ok")
			if g.checks != 1 {
				g.t.Errorf("%d checks, one of them under the leader", g.checks)
			}
			g.lead(1)
			g.check(checkInterval, "ok ok stopped")
		}},
		{"a follower that differs stops within two intervals", func(g *group) {
			g.apply("a save", nil, "", "", "another")
			g.check(2*checkInterval-time.Millisecond, "ok ok ok")
			g.check(time.Millisecond, "ok ok stopped")
			g.apply("a save", nil)
			g.check(time.Minute, "ok ok stopped")
		}},
		{"a leader that differs stops", func(g *group) {
			g.apply("a save", nil, "another")
			g.check(1500*time.Millisecond, "ok ok ok")
			g.apply("a save", nil)
			g.check(time.Second, "stopped ok ok")
			g.lead(1)
			g.apply("the next leader", nil)
			g.check(time.Minute, "stopped ok ok")
		}},
		{"three that differ refuse writes, for ever", func(g *group) {
			g.apply("a save", nil, "one", "two", "three")
			g.check(1500*time.Millisecond, "ok ok ok")
			g.apply("a save", nil)
			g.check(time.Second, "held held held")
			g.check(time.Minute, "held held held")
		}},
		{"a silent voter leaves it open, until it answers", func(g *group) {
			g.set(func() { g.nodes[1].silent, g.nodes[1].slow = true, true })
			g.apply("a save", nil, "", "", "another")
			g.check(1500*time.Millisecond, "ok ok ok")
			g.apply("a save", nil)
			g.check(time.Minute, "held ok held")
			g.set(func() { g.nodes[1].silent, g.nodes[1].slow = false, false })
			g.set(func() {
				for _, step := range g.nodes[1].behind {
					step()
				}
			})
			g.check(3*time.Second, "ok ok stopped")
		}},
		{"a state that was replaced has nothing to answer for", func(g *group) {
			g.set(func() { g.nodes[1].silent, g.nodes[1].slow = true, true })
			g.apply("a save", nil, "", "", "another")
			g.check(1500*time.Millisecond, "ok ok ok")
			g.apply("a save", nil)
			g.check(time.Minute, "held ok held")
			g.swap(2, 0)
			g.check(3*time.Second, "held ok ok") // a state that was copied from another node does not count as an independent vote for that node's digest
			g.set(func() { g.nodes[1].silent, g.nodes[1].slow = false, false })
			g.set(func() {
				for _, step := range g.nodes[1].behind {
					step()
				}
			})
			g.check(3*time.Second, "ok ok ok")
		}},
		{"a wrong state that is fetched before it is noticed does not count twice", func(g *group) {
			g.apply("a save", nil)
			g.check(3*checkInterval, "ok ok ok")
			g.apply("a save", nil, "another")
			g.swap(2, 0)
			g.check(3*checkInterval, "held held held")
			g.apply("a save", nil)
			g.check(time.Minute, "held held held")
		}},
		{"a state that was fetched counts when two others have confirmed it", func(g *group) {
			g.apply("a save", nil)
			g.check(3*checkInterval, "ok ok ok")
			for i := range 6 { // replace the state of every node in turn, twice
				g.swap(i%3, (i+1)%3)
				if g.nodes[i%3].checker.votes() {
					g.t.Fatal("it votes at once")
				}
				g.apply("a save", nil)
				g.check(3*checkInterval, "ok ok ok")
				if !g.nodes[i%3].checker.votes() {
					g.t.Fatal("it never votes again")
				}
			}
			g.apply("a save", nil, "", "another")
			g.check(3*checkInterval, "ok stopped ok")
		}},
		{"where there is one other voter, it counts after ten checks", func(g *group) {
			g.set(func() { g.voters = 2 })
			g.apply("a save", nil)
			g.check(3*checkInterval, "ok ok ok")
			g.swap(1, 0)
			for range 9 {
				g.apply("a save", nil)
				g.check(checkInterval, "ok ok ok")
			}
			if g.nodes[1].checker.votes() {
				g.t.Error("it votes too soon")
			}
			g.set(func() { g.nodes[0].silent = true }) // an unresponsive voter resets the count of consecutive polls that confirm the copied state
			g.apply("a save", nil)
			g.check(3*askTimeout, "ok ok ok")
			g.set(func() { g.nodes[0].silent = false })
			for range 12 {
				g.apply("a save", nil)
				g.check(checkInterval, "ok ok ok")
			}
			if !g.nodes[1].checker.votes() {
				g.t.Error("it never votes")
			}
		}},
		{"a standby that differs stops", func(g *group) {
			g.set(func() { g.voters = 2 })
			g.apply("a save", nil, "", "", "another")
			g.check(1500*time.Millisecond, "ok ok ok")
			g.apply("a save", nil)
			g.check(time.Second, "ok ok stopped")
		}},
		{"a leader that is told last stops all the same", func(g *group) {
			g.set(func() { g.nodes[0].delay = askTimeout / 2 })
			g.apply("a save", nil, "another")
			g.check(2*checkInterval+100*time.Millisecond, "ok ok ok")
			g.check(askTimeout, "stopped ok ok")
		}},
		{"a leader that cannot be told for a while stops all the same", func(g *group) {
			g.set(func() { g.nodes[0].silent = true })
			g.apply("a save", nil, "another")
			g.check(20*time.Second, "ok ok ok")
			g.set(func() { g.nodes[0].silent = false })
			g.check(2*askTimeout+100*time.Millisecond, "stopped ok ok")
		}},
		{"one that says another digest stops nobody and holds nothing up", func(g *group) {
			g.apply("a save", nil)
			g.check(3*checkInterval, "ok ok ok")
			liar := g.nodes[1].marks.Checked
			liar.Digest++
			for range 100 {
				if digest, known := g.nodes[0].checker.Compare("somebody", liar); !known || digest == liar.Digest {
					g.t.Fatalf("it was told %x, %v", digest, known)
				}
				g.check(time.Millisecond, "ok ok ok")
			}
		}},
		{"a state that is replaced while the node asks is not stopped", func(g *group) {
			g.set(func() { g.nodes[0].delay, g.nodes[1].delay = time.Second, time.Second })
			g.apply("a save", nil, "", "", "another")
			g.check(2*checkInterval+100*time.Millisecond, "ok ok held")
			g.swap(2, 0)
			g.check(time.Minute, "ok ok ok")
		}},
		{"a state is vetted by who has had it", func(g *group) {
			g.apply("a save", nil)
			g.check(3*checkInterval, "ok ok ok")
			good, bad := g.nodes[0].marks, g.nodes[0].marks
			bad.Checked.Digest++
			unknown := fsm.Marks{Checked: mark(1<<40, "from elsewhere")}
			vet := func(m fsm.Marks) error {
				return g.nodes[2].checker.VerifyCheckpoint(g.t.Context(), []string{"n1", "n2"}, m)
			}
			if err := errors.Join(vet(good), vet(unknown)); err != nil {
				g.t.Error(err)
			}
			g.set(func() { // delay the voters' answers, so that the digest mismatch stays unresolved
				for _, n := range g.nodes {
					n.delay = 100 * time.Millisecond
				}
			})
			if err := vet(bad); err == nil || g.nodes[0].checker.Doubt() == nil {
				g.t.Errorf("a state that nobody has had: %v, and the others suspect nothing", err)
			}
			g.check(time.Second, "ok ok ok")
			if err := g.nodes[0].checker.Doubt(); err != nil {
				g.t.Errorf("a majority agrees, and still: %v", err)
			}
		}},
		{"a restart forgets nothing of the last check", func(g *group) {
			g.apply("a save", nil, "", "", "another")
			g.check(1500*time.Millisecond, "ok ok ok")
			n := g.nodes[2]
			n.checker.Close()
			again, err := New(n.checker.cfg)
			if err != nil {
				g.t.Fatal(err)
			}
			g.set(func() { n.checker = again })
			again.Start()
			g.apply("a save", nil)
			g.check(time.Second, "ok ok stopped")
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newGroup(t, 3)
				defer g.close()
				c.run(g)
			})
		})
	}
}
