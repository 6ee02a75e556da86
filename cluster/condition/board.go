// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package condition

import (
	"cmp"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"
)

// calm is how long a condition has to be gone until it has ended, so that one
// that comes and goes is one.
const calm = 30 * time.Second

// Kind is a row of the table.
type Kind struct {
	// Name is stable: metrics and alerts use it.
	Name string
	// Critical conditions refuse writes or are about to. Others are warnings.
	Critical bool
	// Help says when it holds.
	Help string
	// After is how long it has to hold until it counts.
	After time.Duration
	// Follows says what it leads to if nobody acts.
	Follows string
	// Do has the commands to type, each on a line, and More the section of the manual
	// that says more, such as "troubleshooting.md#full-disks"; "" for none.
	Do, More string
}

// Finding is one instance of a condition that holds now.
type Finding struct {
	// Node is the member that it is about, "" for the cluster.
	Node string
	// Text says what is wrong and what to do.
	Text string
	// Stale says that nothing new is known: a condition that held still does,
	// and none begins.
	Stale bool
}

// String returns what is wrong, and with which node.
func (f Finding) String() string {
	if f.Node == "" {
		return f.Text
	}
	return f.Node + ": " + f.Text
}

// WrongClock returns the text of a finding about a clock that is ahead of the clocks of other
// members, or behind them.
func WrongClock(ahead time.Duration, others []string) string {
	side := "ahead of"
	if ahead < 0 {
		side = "behind"
	}
	return fmt.Sprintf("its clock is %v %s the clocks of %s: look at the time synchronisation of its machine", ahead.Abs(), side, strings.Join(others, " and "))
}

// Condition is one that holds.
type Condition struct {
	Kind
	Finding
	Since time.Time
}

// Board remembers what holds. Its methods may be called from any goroutine.
type Board struct {
	log *slog.Logger
	// Told hears of each condition that was logged as begun or ended. It is set before the first Tell, or
	// nil, and must be quick: the board is locked.
	Told func(c Condition, ended bool)

	mu   sync.Mutex
	held map[key]*state
}

type key struct{ name, node string }

type state struct {
	Condition
	seen time.Time
	// counts: it has held for long enough, and was logged.
	counts bool
	// gone: it holds no longer, though not for long enough to have ended.
	gone bool
}

// NewBoard returns an empty Board.
func NewBoard(log *slog.Logger) *Board { return &Board{log: log, held: map[key]*state{}} }

// Tell takes what holds of a kind now: each node once at most.
func (b *Board) Tell(k Kind, found ...Finding) {
	now := time.Now()
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, f := range found {
		b.seenLocked(k, f, now)
	}
	for id, s := range b.held {
		if id.name != k.Name || s.seen.Equal(now) {
			continue
		}
		if s.gone = true; now.Sub(s.seen) < calm && s.counts {
			continue
		}
		delete(b.held, id)
		if s.counts {
			b.log.Info("condition ended", "condition", k.Name, "about", s.Node, "lasted", s.seen.Sub(s.Since).Round(time.Second))
			b.tellLocked(s, true)
		}
	}
}

func (b *Board) seenLocked(k Kind, f Finding, now time.Time) {
	id := key{k.Name, f.Node}
	s := b.held[id]
	switch {
	case s == nil && f.Stale:
		return
	case s == nil:
		s = &state{Condition: Condition{Since: now}}
		b.held[id] = s
	}
	s.seen, s.gone = now, false
	if !f.Stale {
		s.Kind, s.Finding = k, f
	}
	if s.counts || now.Sub(s.Since) < k.After {
		return
	}
	s.counts = true
	b.log.Warn("condition began", "condition", k.Name, "critical", k.Critical, "about", f.Node, "text", s.Text)
	b.tellLocked(s, false)
}

func (b *Board) tellLocked(s *state, ended bool) {
	if b.Told != nil {
		b.Told(s.Condition, ended)
	}
}

// Forget drops what is known of a kind without a word: who watches it now is
// another node.
func (b *Board) Forget(k Kind) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for id := range b.held {
		if id.name == k.Name {
			delete(b.held, id)
		}
	}
}

// Holds returns what holds now, by name and node.
func (b *Board) Holds() []Condition {
	b.mu.Lock()
	defer b.mu.Unlock()
	var all []Condition
	for _, s := range b.held {
		if s.counts && !s.gone {
			all = append(all, s.Condition)
		}
	}
	slices.SortFunc(all, func(a, b Condition) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Node, b.Node))
	})
	return all
}

// Count returns of how many nodes a kind holds, or did a moment ago: an alert then does not
// come and go.
func (b *Board) Count(name string) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	n := 0
	for id, s := range b.held {
		if id.name == name && s.counts {
			n++
		}
	}
	return n
}
