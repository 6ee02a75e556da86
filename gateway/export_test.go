// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import "testing"

// SetRoom changes the memory limit for states. Call it before the server receives a request.
func (s *Server) SetRoom(bytes int) { s.states = newStateLimiter(maxStates, bytes) }

// Occupy reserves memory for states, as a slow download does, until the caller calls release.
func (s *Server) Occupy(tb testing.TB, bytes int) (release func()) {
	tb.Helper()
	held, err := s.states.begin("")
	if err != nil {
		tb.Fatal(err)
	}
	if err := held.grow(bytes); err != nil {
		tb.Fatal(err)
	}
	return held.end
}
