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
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
	"github.com/hawserdb/hawser/snapshot"
)

// Claim: an undelete reports a thread's checkpoints as lost only if a run has saved some. A record with
// only the numbers of the namespace's floor, as a claim leaves below feature level 8, does not count.
func TestUndelete_LostCheckpoints(t *testing.T) {
	aged.Exempt(t, "a full restore needs a new cluster")
	simtest.Run(t, func(t *testing.T) {
		ch := chat{t, simtest.Start(t)}
		th := layout.Thread{Kind: layout.Server, ID: "00000000-0000-4000-8000-000000000001"}
		checkpoints := ch.c.Agent(th.Checkpoints())
		unsaved := &snapshot.Agent{ID: checkpoints.ID(), Head: 10, Floor: 10, Deleted: time.Now().UnixNano()}
		_, err := ch.c.Import(t.Context(), client.ImportStart{Archive: hawser.Hash{1}}, func(yield func([]byte, error) bool) {
			yield(snapshot.AppendItem(nil, unsaved), nil)
		})
		ch.must(err)
		save := func(name string) {
			_, err := ch.c.Agent(name).Save(t.Context(), []byte("{}"), client.Overwrite())
			ch.must(err)
		}
		wantLost := func(want int) {
			ch.remove(th.Root(), false)
			u, err := thread.Undelete(t.Context(), ch.c, ch.c.Agent(th.Root()), false)
			ch.must(err)
			if len(u.Lost) != want {
				t.Errorf("lost %q, want %d agents", u.Lost, want)
			}
		}
		save(th.Root())
		save(layout.Runs + "/" + th.ID + "/1")
		wantLost(0)
		save(th.Checkpoints())
		ch.must(checkpoints.Delete(t.Context(), client.Purge()))
		wantLost(1)
	})
}
