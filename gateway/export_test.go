// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

// SetRoom replaces the bound on the memory for states, before the server gets a request.
func (s *Server) SetRoom(bytes int) { s.states = newStateLimiter(maxStates, bytes) }
