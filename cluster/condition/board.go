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

// clearDelay is the time for which a condition must be absent before it ends, so that a flapping
// condition counts only once.
const clearDelay = 30 * time.Second

// Kind describes one type of condition.
type Kind struct {
	// Name is stable: metrics and alerts use it.
	Name string
	// Critical is set if the condition blocks writes or is about to. Other conditions are warnings.
	Critical bool
	// Help describes when the condition applies.
	Help string
	// After is the time for which the condition must last before it is reported.
	After time.Duration
	// Follows describes the consequence if no operator intervenes.
	Follows string
	// Do lists the commands to run, one per line. More names the relevant section of the manual,
	// such as "troubleshooting.md#full-disks". Either may be empty.
	Do, More string
}

// Finding is one current instance of a condition.
type Finding struct {
	// Node is the affected member, or "" for the whole cluster.
	Node string
	// Text describes the problem and the remedy.
	Text string
	// Stale is set if the node has no new information about the condition. An active condition then
	// stays active, and an inactive condition does not begin.
	Stale bool
}

// String returns the text, prefixed with the affected node if there is one.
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

// Condition is a problem of a node or of the cluster that currently exists, such as a slow disk.
type Condition struct {
	Kind
	Finding
	Since time.Time
}

// Board tracks the active conditions. It is safe for concurrent use.
type Board struct {
	log *slog.Logger
	// OnChange is an optional callback for each condition that is logged as begun or ended. Set it
	// before the first call to [Board.Report]. It runs with the board locked, so it must return
	// quickly.
	OnChange func(c Condition, ended bool)

	mu         sync.Mutex
	conditions map[key]*state
}

type key struct{ name, node string }

type state struct {
	Condition
	seen time.Time
	// reported is set once the condition has lasted for Kind.After and has been logged.
	reported bool
	// absent is set while the latest check has not found the condition, but the condition has not
	// been absent for long enough to end.
	absent bool
}

// NewBoard returns an empty Board.
func NewBoard(log *slog.Logger) *Board { return &Board{log: log, conditions: map[key]*state{}} }

// Report reports all current findings of kind k. Each node may appear at most once.
func (b *Board) Report(k Kind, found ...Finding) {
	now := time.Now()
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, f := range found {
		b.seenLocked(k, f, now)
	}
	for id, s := range b.conditions {
		if id.name != k.Name || s.seen.Equal(now) {
			continue
		}
		if s.absent = true; now.Sub(s.seen) < clearDelay && s.reported {
			continue
		}
		delete(b.conditions, id)
		if s.reported {
			b.log.Info("condition ended", "condition", k.Name, "about", s.Node, "lasted", s.seen.Sub(s.Since).Round(time.Second))
			b.notifyLocked(s, true)
		}
	}
}

func (b *Board) seenLocked(k Kind, f Finding, now time.Time) {
	id := key{k.Name, f.Node}
	s := b.conditions[id]
	switch {
	case s == nil && f.Stale:
		return
	case s == nil:
		s = &state{Since: now}
		b.conditions[id] = s
	}
	s.seen, s.absent = now, false
	if !f.Stale {
		s.Kind, s.Finding = k, f
	}
	if s.reported || now.Sub(s.Since) < k.After {
		return
	}
	s.reported = true
	b.log.Warn("condition began", "condition", k.Name, "critical", k.Critical, "about", f.Node, "text", s.Text)
	b.notifyLocked(s, false)
}

func (b *Board) notifyLocked(s *state, ended bool) {
	if b.OnChange != nil {
		b.OnChange(s.Condition, ended)
	}
}

// Forget drops all conditions of kind k without logging. Call it when another node takes over
// monitoring that kind.
func (b *Board) Forget(k Kind) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for id := range b.conditions {
		if id.name == k.Name {
			delete(b.conditions, id)
		}
	}
}

// Active returns the active conditions, sorted by name and node.
func (b *Board) Active() []Condition {
	b.mu.Lock()
	defer b.mu.Unlock()
	var all []Condition
	for _, s := range b.conditions {
		if s.reported && !s.absent {
			all = append(all, s.Condition)
		}
	}
	slices.SortFunc(all, func(a, b Condition) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Node, b.Node))
	})
	return all
}

// Count returns the number of nodes with the named condition. It includes conditions that are
// absent but have not yet ended, so that alerts do not flap.
func (b *Board) Count(name string) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	n := 0
	for id, s := range b.conditions {
		if id.name == name && s.reported {
			n++
		}
	}
	return n
}
