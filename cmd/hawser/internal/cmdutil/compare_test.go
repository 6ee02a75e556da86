// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdutil

import (
	"crypto/sha256"
	"testing"

	"github.com/hawserdb/hawser"
)

// Claim: CompareState detects a state that differs in one byte, and a version with the wrong hash.
func TestCompare_FindsEveryDifference(t *testing.T) {
	state := []byte("state")
	v := hawser.Version{SHA256: sha256.Sum256(state)}
	if err := CompareState(state, []byte("state"), v); err != nil {
		t.Errorf("equal states: %v", err)
	}
	if CompareState(state, []byte("stat3"), v) == nil || CompareState(state, nil, v) == nil || CompareState(state, state, hawser.Version{}) == nil {
		t.Error("a difference was not found")
	}
}
