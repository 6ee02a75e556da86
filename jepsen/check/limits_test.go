// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package check_test

import (
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/jepsen/check"
	"github.com/hawserdb/hawser/jepsen/history"
)

// queueScript builds a history of served agents. Each event takes one revision and one millisecond.
type queueScript struct {
	ops              []history.Op
	now              uint64
	versions, epochs map[string]uint64
}

func (s *queueScript) add(op history.Op) {
	s.now++
	op.Revision, op.Machine = s.now, int64(s.now)*int64(time.Millisecond)
	s.ops = append(s.ops, op)
}

// save saves the named agents with a limit. Their key is the first letter of their name.
func (s *queueScript) save(limit history.Op, names ...string) {
	for _, name := range names {
		s.versions[name]++
		limit.Kind, limit.Agent, limit.Key, limit.Version = history.Limit, name, name[:1], s.versions[name]
		s.add(limit)
		s.ops = append(s.ops, history.Op{Kind: history.Step, Agent: name, Version: limit.Version, Machine: s.ops[len(s.ops)-1].Machine})
	}
}

func (s *queueScript) grant(names ...string) {
	for _, name := range names {
		s.epochs[name]++
		s.add(history.Op{Kind: history.Granted, Agent: name, Epoch: s.epochs[name]})
	}
}

// run claims and releases each of the named agents.
func (s *queueScript) run(names ...string) {
	for _, name := range names {
		s.grant(name)
		s.add(history.Op{Kind: history.Ended, Agent: name, Epoch: s.epochs[name]})
	}
}

// overtake creates and runs three agents without a limit.
func (s *queueScript) overtake() {
	s.save(history.Op{}, "x1", "x2", "x3")
	s.run("x1", "x2", "x3")
}

func limitsOf(play func(*queueScript), hold time.Duration) check.Verdict {
	s := &queueScript{versions: map[string]uint64{}, epochs: map[string]uint64{}}
	play(s)
	return check.Limits(s.ops, hold)
}

func starve(s *queueScript) {
	s.save(history.Op{Number: 2}, "a1", "a2", "a3", "b1")
	s.run("a1", "a2", "a3", "b1")
}

// Claim: the checker follows a key's current limit, and reports each wait that is too long.
func TestLimits_ChangesAndTurns(t *testing.T) {
	one, two, slow := history.Op{Number: 1}, history.Op{Number: 2}, history.Op{TTL: time.Hour}
	changed := func(limit history.Op) history.Op { limit.Reason = check.ChangeRelabel; return limit }
	// change returns a script in which a1 is claimed, the limit changes, newer agents run, and a2 runs last.
	change := func(first, second history.Op, saved ...string) func(*queueScript) {
		return func(s *queueScript) {
			s.save(first, "a1", "a2")
			s.grant("a1")
			s.save(second, saved...)
			s.overtake()
			s.add(history.Op{Kind: history.Ended, Agent: "a1", Epoch: 1})
			s.now += uint64(first.TTL.Milliseconds())
			s.run("a2")
		}
	}
	for name, c := range map[string]struct {
		play func(*queueScript)
		hold time.Duration
		want string
	}{
		"starved":     {play: starve, want: `the key "a" got 3 claims`},
		"restored":    {play: starve, hold: time.Second},
		"in turns":    {play: func(s *queueScript) { s.save(two, "a1", "a2", "a3", "b1"); s.run("a1", "a2", "b1", "a3") }},
		"no limit":    {play: func(s *queueScript) { s.save(history.Op{}, "a1", "a2", "a3", "b1"); s.run("a1", "a2", "a3", "b1") }},
		"passed over": {play: func(s *queueScript) { s.save(two, "a1"); s.overtake(); s.run("a1") }, want: `the key "" got 3 claims`},
		"full":        {play: change(one, one)},
		"slow":        {play: change(slow, slow)},
		"relabelled":  {play: change(slow, changed(two), "a2"), want: `the key "" got 3 claims`},
		"missed":      {play: change(slow, changed(two), "a3")},
		"removed":     {play: change(one, changed(history.Op{}), "a2"), want: `the key "" got 3 claims`},
		"raised": {play: func(s *queueScript) {
			s.save(one, "a1", "a2")
			s.save(changed(two), "a1")
			s.grant("a1", "a2")
		}},
		"lowered": {want: "claimed at once", play: func(s *queueScript) {
			s.save(two, "a1", "a2")
			s.save(changed(one), "a1", "a2")
			s.grant("a1", "a2")
		}},
	} {
		v := limitsOf(c.play, c.hold)
		if got := strings.Join(v.Violations, "\n"); v.Good() != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// Claim: an aged cluster may hold limited agents back only in the second after its first claim.
func TestLimits_Aged(t *testing.T) {
	for millis, want := range map[uint64]bool{900: true, 1000: false} {
		v := limitsOf(func(s *queueScript) {
			s.add(history.Op{Kind: history.Aged, Version: 80})
			s.run("first")
			s.now += millis
			starve(s)
		}, 0)
		if v.Good() != want {
			t.Errorf("a key starves after %d ms: got the violations %q, want a good result: %t", millis, v.Violations, want)
		}
	}
}
