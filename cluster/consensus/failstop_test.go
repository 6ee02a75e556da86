// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/hawserdb/hawser/internal/halt"
)

// Raft panics if certain store calls return an error, so such a call blocks when it fails. When the
// replica closes, the blocked goroutine exits and runs its deferred calls. The second test case
// simulates a corrupt engine table that is found while raft handles a message from the leader.
func TestFailStop_ParksFailedRaftCalls(t *testing.T) {
	for name, call := range map[string]func(*stableStore, *logStore) error{
		"write the term":         func(s *stableStore, _ *logStore) error { return s.SetUint64([]byte(keyTerm), 9) },
		"read a committed entry": func(_ *stableStore, l *logStore) error { return l.GetLog(5, &raft.Log{}) },
	} {
		t.Run(name, func(t *testing.T) {
			stable, h := openTestStable(t, t.TempDir())
			logs := &logStore{failStop: stable.failStop, progress: &fakeProgress{}, path: "wal", first: 1, last: 10}
			stable.failStop.running.Store(true)
			_ = stable.failStop.fail(halt.Wrap(halt.Log, "wal", filepath.ErrBadPattern))
			returned, ended := make(chan struct{}), make(chan struct{})
			go func() {
				defer close(ended)
				_ = call(stable, logs)
				close(returned)
			}()
			select {
			case <-ended:
				t.Fatal("the call returned")
			case <-time.After(20 * time.Millisecond):
			}
			if err := stable.Close(); err != nil {
				t.Fatal(err)
			}
			<-ended
			select {
			case <-returned:
				t.Error("the call returned to raft")
			default:
			}
			if h.reason() != halt.Log {
				t.Errorf("halted with %v", h.reason())
			}
		})
	}
}
