// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

// SetRoom changes the memory limit for states. Call it before the server receives a request.
func (s *Server) SetRoom(bytes int) { s.states = newStateLimiter(maxStates, bytes) }
