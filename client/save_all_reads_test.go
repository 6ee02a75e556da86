// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/testutil/fakecluster"
)

// Claim: the reads before an unconditional SaveAll take one round trip, for any number of agents.
func TestSaveAll_ReadsConcurrently(t *testing.T) {
	const roundTrip = 200 * time.Millisecond
	bubble(t, func(t *testing.T) {
		cluster, c := start(t, 3)
		save(t, c.Agent("first"))
		cluster.SetFault(fakecluster.Always("Show", func(ctx context.Context, call fakecluster.Call) (any, error) {
			async.Sleep(ctx, roundTrip)
			return fakecluster.Pass(ctx, call)
		}))
		var saves []client.Saving
		for i := range hawser.MaxSaves {
			saves = append(saves, client.SaveOf(c.Agent(fmt.Sprint("a", i)), []byte("x"), client.Overwrite()))
		}
		began := time.Now()
		if _, err := c.SaveAll(t.Context(), saves...); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); took != roundTrip {
			t.Errorf("SaveAll took %v, want %v", took, roundTrip)
		}
	})
}
