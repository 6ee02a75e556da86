// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/effect"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// wantLost checks whether the beginning of each named agent's stream has expired.
func (s streamTester) wantLost(want bool, names ...string) {
	s.t.Helper()
	for _, name := range names {
		if p := s.page(name); (p.Expired > p.Begun) != want {
			s.t.Errorf("%s: the stream begins after %d and has expired up to %d; want lost: %t", name, p.Begun, p.Expired, want)
		}
	}
}

func (s streamTester) trash(name string) {
	d := s.purging(name)
	d.Purge, d.Keep = false, true
	s.do(d)
}

// After each full restore, the stream of every restored agent begins with expired events. That
// includes an agent that has only effects, but no agent that is created later.
func TestStream_RestoreLosesTheBeginning(t *testing.T) {
	s := streamTester{newQueueTester(t, table.Level5)}
	for _, name := range []string{"a", "deleted", "replaced"} {
		s.do(s.saving(name))
		s.do(s.appending(name, chunks("first", "1", "1")))
	}
	s.trash("deleted")
	s.takeOver("unsaved")
	s.do(&effect.BeginEffect{Agent: agentID("unsaved"), ID: "e", Policy: hawser.OnUnknownAsk, Nonce: nonce("e"), Fence: s.fence("unsaved")})
	s.wantLost(false, "a", "unsaved")

	s.lose()
	s.wantLost(true, "a", "replaced", "unsaved")
	s.trash("replaced")
	for _, name := range []string{"a", "deleted", "replaced", "new"} {
		s.do(s.saving(name))
		s.do(s.appending(name, chunks("second", "1", "2")))
		s.want(name, "second=2")
	}
	s.wantLost(true, "a")
	s.wantLost(false, "deleted", "replaced", "new")

	s.lose()
	s.wantLost(true, "a", "new", "unsaved")
	s.stamp += int64(31 * 24 * time.Hour)
	s.expire()
	s.wantLost(true, "a", "new")
	s.wantLost(false, "unsaved") // no delete would remove this record
	fsm.CheckStore(t, s.m)
}

// An agent that returns alone, from an archive or from the trash, has lost its stream too. An
// existing stream stays unchanged. Feature level 4 has none of these rules.
func TestStream_ReturningAgentLosesTheBeginning(t *testing.T) {
	for _, level := range []uint32{table.Level4, table.Level5} {
		s := streamTester{newQueueTester(t, level)}
		for _, name := range []string{"undeleted", "kept"} {
			s.do(s.saving(name))
			s.do(s.appending(name, chunks("first", "1", "1")))
		}
		s.trash("undeleted")
		s.do(&history.Undelete{Agent: agentID("undeleted")})
		for _, name := range []string{"restored", "kept"} {
			save := s.saving(name)
			save.Labels = map[string]string{wire.LabelArchive: "an archive"}
			s.do(save)
		}
		s.wantLost(level >= table.Level5, "undeleted", "restored")
		s.wantLost(false, "kept")
		s.want("kept", "first=1")
	}
}
