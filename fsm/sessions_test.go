// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"encoding/binary"
	"errors"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/inbox"
	"github.com/hawserdb/hawser/fsm/table"
)

// Claim: from level 3 on, each identity has its own session limit. Older sessions count toward the
// namespace until they end, and no counter is left behind. Method: one identity opens as many
// sessions as it can at both levels.
func TestSessions_CountPerIdentity(t *testing.T) {
	d := newDriver(t)
	d.now = int64(1e18)
	var opened []inbox.SessionRef
	open := func(owner string, n int) (last error) {
		var commands []Command
		for range n {
			var id hawser.SessionID
			binary.BigEndian.PutUint64(id[:], uint64(len(opened)+1))
			opened = append(opened, inbox.SessionRef{Namespace: "default", Session: id})
			commands = append(commands, &inbox.OpenSession{Namespace: "default", Session: id, Owner: owner, Deadline: d.now + 1})
		}
		return d.results(commands...)[n-1].Err
	}
	fill := func() {
		for range 100 {
			if err := open("greedy", 100); err != nil {
				t.Fatal(err)
			}
		}
	}
	expect := func(owner string, isFull bool) {
		t.Helper()
		if err := open(owner, 1); errors.Is(err, hawser.ErrOverloaded) != isFull || !isFull && err != nil {
			t.Errorf("a session of %q at level %d: %v", owner, d.m.Info().Level, err)
		}
	}
	d.must(&RaiseLevel{Level: table.Level2})
	fill()
	expect("other", true) // below level 3, all identities share one session limit, as in released versions
	d.must(&RaiseLevel{Level: table.Level3})
	fill()
	expect("greedy", true)
	expect("other", false)
	expect("", true)
	d.now += int64(time.Second)
	d.must(&inbox.CloseSession{Namespace: "default", Session: opened[0].Session})
	expect("greedy", true)
	expect("", false)
	d.must(&inbox.CloseSession{Namespace: "default", Session: opened[15_000].Session})
	expect("greedy", false)

	d.now += int64(25 * time.Hour)
	for ; len(opened) > 0; opened = opened[min(500, len(opened)):] {
		d.must(&inbox.ExpireSessions{Sessions: opened[:min(500, len(opened))]})
	}
	d.view(func(v *View) {
		if err := v.Tx().Scan([]byte{table.PrefixSession}, []byte{table.PrefixSession + 1}, func(key, _ []byte) (bool, error) {
			t.Errorf("%q is left", key)
			return false, nil
		}); err != nil {
			t.Error(err)
		}
	})
}
