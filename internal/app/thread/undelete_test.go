// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package thread_test

import (
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/app/thread"
	"github.com/hawserdb/hawser/internal/layout"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
	"github.com/hawserdb/hawser/snapshot"
)

// Claim: an undelete reports a thread's checkpoints as lost only if a run has saved some. A record with
// only the numbers of the namespace's floor, as a claim leaves below feature level 8, does not count.
func TestUndelete_LostCheckpoints(t *testing.T) {
	simtest.Run(t, func(test *testing.T) {
		t := chat{test, simtest.Start(test)}
		simtest.AwaitLevel(t, t.c)
		th := layout.Thread{Kind: layout.Server, ID: "00000000-0000-4000-8000-000000000001"}
		checkpoints := t.c.Agent(th.Checkpoints())
		unsaved := &snapshot.Agent{ID: checkpoints.ID(), Head: 10, Floor: 10, Deleted: time.Now().UnixNano()}
		_, err := t.c.Import(t.Context(), client.ImportStart{Archive: hawser.Hash{1}}, func(yield func([]byte, error) bool) {
			yield(snapshot.AppendItem(nil, unsaved), nil)
		})
		t.must(err)
		save := func(name string) {
			_, err := t.c.Agent(name).Save(t.Context(), []byte("{}"), client.Overwrite())
			t.must(err)
		}
		wantLost := func(want int) {
			t.remove(th.Root(), false)
			u, err := thread.Undelete(t.Context(), t.c, t.c.Agent(th.Root()), false)
			t.must(err)
			if len(u.Lost) != want {
				t.Errorf("lost %q, want %d agents", u.Lost, want)
			}
		}
		save(th.Root())
		save(layout.Runs + "/" + th.ID + "/1")
		wantLost(0)
		save(th.Checkpoints())
		t.must(checkpoints.Delete(t.Context(), client.Purge()))
		wantLost(1)
	})
}
