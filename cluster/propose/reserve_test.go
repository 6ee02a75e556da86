// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package propose

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
)

// Claim: full storage admits removals only up to the reserve, until it has had free space again.
func TestProposer_BoundsRemovals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 128 << 10
		var isFull atomic.Bool
		r := newRig(t, func(c *Config) { c.StorageFull = isFull.Load })
		defer r.Close()
		r.lead(1)
		removal, deletion := fsm.TraitsOf(&history.Save{Shrinks: true}), fsm.TraitsOf(&history.Delete{})
		removal.Bytes = size
		remove := func() error { return r.admit(t.Context(), &removal) }
		for _, full := range []bool{true, false, true} {
			isFull.Store(full)
			for range reserveBytes / (size + removalOverhead) {
				if err := remove(); err != nil {
					t.Fatal(err)
				}
			}
			if err := remove(); errors.Is(err, hawser.ErrStorageFull) != full {
				t.Fatalf("full: %t, but a removal beyond the reserve returns %v", full, err)
			}
			if err := r.admit(t.Context(), &deletion); err != nil {
				t.Fatal(err)
			}
		}
		isFull.Store(false)
		if err := r.admit(t.Context(), &deletion); err != nil || r.reserve.isUsed() {
			t.Fatalf("a delete with free space does not refill the reserve; its error is %v", err)
		}
	})
}
