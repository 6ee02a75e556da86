// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

import (
	"context"
	"testing"

	"github.com/hawserdb/hawser"
)

// Claim: a verification skips the versions for which it gets no memory, reports no fault for them, and
// releases every reservation.
func TestVerify_LimitMemory(t *testing.T) {
	const limit = 1000
	s := newSample()
	file := pack(t, s.items)
	unlimited := verify(t, open(t, file))
	var fitting int64
	for ref, state := range s.states {
		if ref.Agent.Name == "crew/b" && len(state) <= limit {
			fitting += int64(len(state))
		}
	}
	a, held := open(t, file), 0
	a.LimitMemory(func(_ context.Context, version hawser.VersionRef, _ int, size int64) (func(), error) {
		if size > limit || version.Agent.Name != "crew/b" {
			return nil, hawser.ErrTooLarge
		}
		held++
		return func() { held-- }, nil
	})
	report := verify(t, a)
	if !report.OK() || report.Versions != unlimited.Versions {
		t.Errorf("the report is %+v, want %d versions without a fault", report, unlimited.Versions)
	}
	if report.Bytes != fitting || fitting == 0 {
		t.Errorf("%d bytes were rebuilt, want %d", report.Bytes, fitting)
	}
	copied, err := a.VerifyCopy(t.Context(), open(t, file), nil)
	if err != nil || !copied.OK() {
		t.Errorf("VerifyCopy returned %+v and %v, want no fault", copied, err)
	}
	if held != 0 {
		t.Errorf("%d reservations were not released", held)
	}
}
