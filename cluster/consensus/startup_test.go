// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/internal/halt"
)

// Open rejects and quarantines an inconsistent directory, and the error names the inconsistent
// part. The next Open fails with a hint.
func TestOpen_QuarantinesInconsistentDirectory(t *testing.T) {
	remove := func(names ...string) func(*testing.T, string) {
		return func(t *testing.T, dir string) {
			t.Helper()
			for _, n := range names {
				if err := os.RemoveAll(filepath.Join(dir, n)); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	for _, c := range []struct {
		name, names string
		break_      func(t *testing.T, dir string)
	}{
		{"the log is gone", "wal", remove("wal")},
		{"term and vote are gone", stableFile, remove(stableFile)},
		{"log, term and vote are gone", stableFile, remove("wal", stableFile)},
		{"the state is gone", "wal", remove("state")},
		{"the mark is gone", markFile, remove("wal/mark")},
		{"the list of segments is gone", "meta", remove("wal/meta")},
		{"an older term and vote", stableFile, func(t *testing.T, dir string) {
			t.Helper()
			remove(stableFile)(t, dir)
			s, _ := openTestStable(t, dir)
			if err := s.Close(); err != nil {
				t.Fatal(err)
			}
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			g := newGroup(t, 1, smallRetention)
			m := g.leader()
			g.propose(m, 10, 100)
			if err := m.replica.Snapshot(); err != nil { // so that the log does not begin at 1
				t.Fatal(err)
			}
			g.propose(m, 3, 100)
			g.stop(m.id)
			c.break_(t, m.dir)
			_, err := g.open(m.id)
			he, ok := errors.AsType[*halt.Error](err)
			if !ok || he.Reason != halt.Damaged || !strings.Contains(err.Error(), c.names) {
				t.Fatalf("%v", err)
			}
			_, err = g.open(m.id)
			if he, ok := errors.AsType[*halt.Error](err); !ok || he.Reason != halt.Damaged ||
				!strings.Contains(err.Error(), "quarantined earlier") || !strings.Contains(err.Error(), "--join") {
				t.Errorf("the second time: %v", err)
			}
			if m.halted() != nil {
				t.Errorf("Halt was called for an error of Open: %v", m.halted())
			}
		})
	}
}

// Open rejects a directory with the other kind of log, and does not modify it.
func TestOpen_RefusesTheOtherKindOfLog(t *testing.T) {
	g := newGroup(t, 1, nil)
	m := g.leader()
	g.stop(m.id)
	g.tune = func(c *Config) { c.LogStore = LogBoltDB }
	_, err := g.open(m.id)
	if he, ok := errors.AsType[*halt.Error](err); !ok || he.Reason != halt.Directory {
		t.Errorf("%v", err)
	}
	g.tune = nil
	g.start(m.id)
}

// All errors in a Config are reported together.
func TestConfig_Validate(t *testing.T) {
	_, err := Open(Config{LogStore: "paper", Timeouts: Timeouts{Heartbeat: 1, Lease: 2}})
	for _, want := range []string{"paper", "Lease"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q is not in %v", want, err)
		}
	}
}

// A crash between the two writes of a bootstrap leaves term 1 and no log. On restart the replica
// has no state, and can be bootstrapped and elected normally. Without undoBootstrap it would have
// state but no configuration, and could never be bootstrapped or elected.
func TestReplica_PartialBootstrapIsUndone(t *testing.T) {
	g := newGroup(t, 0, nil)
	m := g.start("n1")
	if err := m.replica.stable.SetUint64([]byte(keyTerm), 1); err != nil { // the first write of raft's bootstrap
		t.Fatal(err)
	}
	g.stop("n1")
	m = g.start("n1")
	if m.replica.HasState() {
		t.Fatal("half a bootstrap counts as state")
	}
	if err := m.replica.Bootstrap([]string{"n1"}); err != nil {
		t.Fatal(err)
	}
	g.leader()
}

// Only a partial bootstrap is undone. A vote or a later term is kept.
func TestReplica_RealStateIsNotUndone(t *testing.T) {
	for name, write := range map[string]func(*stableStore) error{
		"later term": func(s *stableStore) error { return s.SetUint64([]byte(keyTerm), 2) },
		"vote": func(s *stableStore) error {
			if err := s.SetUint64([]byte(keyVoteTerm), 1); err != nil {
				return err
			}
			return s.Set([]byte(keyVoteCand), []byte("n2"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			g := newGroup(t, 0, nil)
			m := g.start("n1")
			if err := write(m.replica.stable); err != nil {
				t.Fatal(err)
			}
			g.stop("n1")
			if m = g.start("n1"); !m.replica.HasState() {
				t.Fatal("state was taken back")
			}
		})
	}
}
