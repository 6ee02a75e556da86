// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package audit

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/audit"
)

// Claim: every configuration is recorded in order, also if records are impossible for a while, or if a
// leader fails right after a change.
func TestMemberRecorder_SkipsNoConfiguration(t *testing.T) {
	size, canRecord := 1, false
	var failure error
	var recorded []int
	cfg := MembersConfig{
		Term:      func() uint64 { return 1 },
		Members:   func() []audit.Member { return make([]audit.Member, size) },
		CanRecord: func() bool { return canRecord },
		Submit: func(_ context.Context, c fsm.Command) (fsm.Result, error) {
			if failure == nil {
				recorded = append(recorded, len(c.(*audit.Record).Members))
			}
			return fsm.Result{}, failure
		},
	}
	r := NewMemberRecorder(cfg)
	grow := func(thenFails, want error) {
		t.Helper()
		err := r.Change(t.Context(), func() error {
			size++
			failure = thenFails
			return nil
		})
		if !errors.Is(err, want) {
			t.Fatalf("with %d members: got %v, want %v", size, err, want)
		}
	}
	grow(nil, nil)
	canRecord = true
	grow(hawser.ErrOutcomeUnknown, nil)
	grow(nil, hawser.ErrUnavailable)
	r, failure = NewMemberRecorder(cfg), nil
	grow(nil, nil)
	if want := []int{1, 2, 3, 4}; !slices.Equal(recorded, want) {
		t.Errorf("recorded the sizes %v, want %v", recorded, want)
	}
}
