// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client_test

import (
	"context"
	"errors"
	"testing"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/testutil/fakecluster"
)

// With Config.Stale, all unary and streaming reads are stale, and writes still work.
func TestConfig_Stale(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster := fakecluster.Start(t, 3)
		c := dialWith(t, cluster, client.Config{Stale: true})
		a := c.Agent("a")
		save(t, a)
		asked := map[string]hawserv1.Consistency{}
		cluster.SetFault(func(_ context.Context, call fakecluster.Call) (any, error) {
			if r, reads := call.Request.(interface{ GetRead() *hawserv1.ReadOptions }); reads {
				asked[call.Method] = r.GetRead().GetConsistency()
			}
			return call.Execute()
		})
		_, showErr := a.Show(t.Context())
		_, restoreErr := a.Restore(t.Context())
		if err := errors.Join(showErr, restoreErr); err != nil || len(asked) != 2 {
			t.Fatalf("asked %v: %v", asked, err)
		}
		for method, consistency := range asked {
			if consistency != hawserv1.Consistency_CONSISTENCY_STALE {
				t.Errorf("%s is %v", method, consistency)
			}
		}
		if _, err := a.Show(t.Context(), client.LastCopy()); err != nil || asked["Show"] != hawserv1.Consistency_CONSISTENCY_LAST_COPY {
			t.Errorf("with an option of its own it is %v: %v", asked["Show"], err)
		}
		if _, err := c.Agent("ghost").Show(t.Context()); !errors.Is(err, hawser.ErrNotFound) {
			t.Error(err)
		}
	})
}
