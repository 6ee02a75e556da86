// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"net/http"
	"strconv"
)

// reportRole sets the response header Raft-Role, by which clients find the leader among their URLs.
// The header contains no address, because a node cannot know how a client reaches the leader. A node
// that knows no leader omits the header.
func (s *Server) reportRole(h http.Header) {
	if s.cfg.Leadership == nil {
		return
	}
	term, isLeader := s.cfg.Leadership()
	if term == 0 {
		return
	}
	role := "follower"
	if isLeader {
		role = "leader"
	}
	h["Raft-Role"] = []string{role + "; term=" + strconv.FormatUint(term, 10)}
}
