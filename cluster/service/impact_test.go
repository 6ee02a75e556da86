// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"errors"
	"testing"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

// Concurrent Impact calls are limited, and excess calls get a retryable error.
func TestImpact_LimitsConcurrency(t *testing.T) {
	s, _ := start(t)
	if _, err := s.Save(t.Context(), saveOf("a", []byte("x"), 0)); err != nil {
		t.Fatal(err)
	}
	ask := &hawserv1.ImpactRequest{Agent: &hawserv1.Agent{Name: "a"}, Version: 1}
	for range maxImpacts {
		s.impacts <- struct{}{}
	}
	if _, err := s.Impact(t.Context(), ask); !errors.Is(err, hawser.ErrOverloaded) {
		t.Fatalf("with all places taken: %v", err)
	}
	<-s.impacts
	for range 2 { // the slot is released
		if _, err := s.Impact(t.Context(), ask); err != nil {
			t.Fatal(err)
		}
	}
}
