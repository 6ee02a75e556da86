// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package registry

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser/client/call"
)

// Claim: an idempotent call abandons a frozen instance after a few times the usual latency. Other
// calls wait, and a call that is slow on every instance still finishes.
func TestDo_LeavesAFrozenInstance(t *testing.T) {
	t.Parallel()
	const frozen, ms, s = time.Hour, time.Millisecond, time.Second
	for name, c := range map[string]struct {
		instances            int
		usual, first, others time.Duration
		once                 bool
		want                 time.Duration
	}{
		"quick calls":            {instances: 3, usual: 10 * ms, first: frozen, others: 10 * ms, want: s + 10*ms},
		"slow calls":             {instances: 3, usual: 2 * s, first: frozen, others: 2 * s, want: 10 * s},
		"the first call":         {instances: 3, first: frozen, others: s, want: 6 * s},
		"long everywhere":        {instances: 5, usual: 10 * ms, first: 20 * s, others: 20 * s, want: 23 * s},
		"long, and a first call": {instances: 5, first: 20 * s, others: 20 * s, want: 50*s + ms},
		"no other instance":      {instances: 1, usual: 10 * ms, first: 20 * s, want: 20 * s},
		"must not happen twice":  {instances: 3, usual: 10 * ms, first: 20 * s, once: true, want: 20 * s},
	} {
		synctest.Test(t, func(t *testing.T) {
			d := several(c.instances)
			p, err := call.New(call.Config{Delay: ms, MaxDelay: ms})
			if err != nil {
				t.Fatal(err)
			}
			do := func(takes, others time.Duration) time.Duration {
				began := time.Now()
				_, err := Do(t.Context(), d, p, Anyone, !c.once, func(ctx context.Context, _ Instance) (int, error) {
					defer func() { takes = others }()
					select {
					case <-time.After(takes):
						return 0, nil
					case <-ctx.Done():
						return 0, ctx.Err()
					}
				})
				if err != nil {
					t.Errorf("%s: %v", name, err)
				}
				return time.Since(began)
			}
			if c.usual > 0 {
				do(c.usual, c.usual)
			}
			if took := do(c.first, c.others); (took - c.want).Abs() > ms {
				t.Errorf("%s: took %v, want %v", name, took, c.want)
			}
		})
	}
}
