// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gc

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/leader"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/cut"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/flowcontrol"
	"github.com/hawserdb/hawser/internal/testutil"
)

// savesPerHour is the rate at which the agent of a steadyCase saves.
const savesPerHour = 2

// steadyCase describes an agent with a history of a given number of hours.
type steadyCase struct {
	rules func(hours uint64) hawser.Retention
	// afterFirst is applied after the first save, and afterAll once the history is written.
	afterFirst fsm.Command
	afterAll   func(m *machine, head uint64)
	// isIdle is set if the agent stops saving.
	isIdle bool
}

// Claim: with ten times the history and the same rate of saves, the janitor reads about the same
// number of keys, under every kind of policy. The storage engine counts the reads.
func TestJanitor_ReadsDoNotGrowWithHistory(t *testing.T) {
	testutil.Medium(t)
	type rules = hawser.Retention
	id := agentID("a")
	hours := func(n uint64) time.Duration { return time.Duration(n) * time.Hour }
	within := func(n uint64) rules { return rules{KeepWithin: hours(n)} }
	for name, tc := range map[string]steadyCase{
		"within":            {rules: within},
		"last":              {rules: func(n uint64) rules { return rules{KeepLast: n * savesPerHour} }},
		"hourly":            {rules: func(n uint64) rules { return rules{KeepHourly: n} }},
		"within and hourly": {rules: func(n uint64) rules { return rules{KeepWithin: hours(n / 2), KeepHourly: n} }},
		"last and daily":    {rules: func(n uint64) rules { return rules{KeepLast: n, KeepDaily: n / 24} }},
		"all rules": {rules: func(n uint64) rules {
			return rules{KeepLast: 10, KeepWithin: hours(n / 2), KeepHourly: 24, KeepDaily: n / 24, KeepWeekly: 52}
		}},
		"old pin": {rules: within, afterFirst: &history.Pin{Agent: id, Number: 1, Pinned: true}},
		"undeleted": {rules: func(uint64) rules { return rules{KeepLast: 3} }, afterAll: func(m *machine, head uint64) {
			m.must(&history.Delete{Agent: id, Request: history.Request{Nonce: hawser.Nonce{1}, Seen: head}, Keep: true})
			m.must(&history.Undelete{Agent: id})
		}},
		"a cut prevents expiry": {
			rules: func(uint64) rules { return rules{ExpireAfter: time.Minute} }, isIdle: true,
			afterFirst: &cut.MakeCut{Name: agentID("cut"), Agents: []string{id.Name}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				short, long := tc.reads(t, 168), tc.reads(t, 1680)
				t.Logf("%d reads, and %d with ten times the history", short, long)
				if short == 0 || long > short*11/10 {
					t.Errorf("%d reads with ten times the history, want at most 1.1 times %d", long, short)
				}
			})
		})
	}
}

// reads returns the janitor's reads during 20 hourly rounds of all tasks, after two initial rounds.
func (tc steadyCase) reads(t *testing.T, hours uint64) (reads uint64) {
	t.Helper()
	m, id := newMachine(t), agentID("a")
	m.now = time.Date(2026, 1, 5, 12, 0, 0, 0, time.UTC).UnixNano()
	m.must(&fsm.RaiseLevel{Level: fsm.MaxLevel})
	var head uint64
	save := func(n uint64) {
		for range n {
			m.now += int64(time.Hour / savesPerHour)
			request := history.Request{Seen: head}
			binary.BigEndian.PutUint64(request.Nonce[:], m.index)
			state := request.Nonce[:]
			head = m.must(&history.Save{Agent: id, Request: request, SHA256: sha256.Sum256(state), Content: record.EncodeKeyframe(state)}).Number
		}
	}
	save(1)
	if tc.afterFirst != nil {
		m.must(tc.afterFirst)
	}
	save(hours * savesPerHour)
	if tc.afterAll != nil {
		tc.afterAll(m, head)
	}
	rules := tc.rules(hours)
	m.must(&history.SetRetention{Namespace: id.Namespace, Rules: &rules})

	j := &Janitor{Pacer: &flowcontrol.Pacer{}}
	now := func() time.Time { return time.Unix(0, m.now) }
	j.begin(leader.Term{Submit: m.submit, Now: now, Logger: slog.New(slog.DiscardHandler)}, withBookmarks(m.View))
	for round := -2; round < 20; round++ {
		if tc.isIdle {
			m.now += int64(time.Hour)
		} else {
			save(savesPerHour)
		}
		time.Sleep(walkInterval)
		before, pruned := m.reads(), j.Stats().Pruned
		for _, step := range []func(context.Context) outcome{j.prune, j.rewrite, j.expireAgents, j.walk} {
			j.work(t.Context(), task{step: step})
		}
		if round < 0 {
			continue
		}
		reads += m.reads() - before
		if !tc.isIdle && j.Stats().Pruned == pruned {
			t.Fatalf("round %d removed no version", round)
		}
	}
	return reads
}

func (m *machine) reads() uint64 {
	m.t.Helper()
	metrics, err := m.Metrics()
	if err != nil {
		m.t.Fatal(err)
	}
	return metrics.Reads
}
