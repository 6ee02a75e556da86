// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"slices"

	"github.com/hawserdb/hawser/client"
	fsmtable "github.com/hawserdb/hawser/fsm/table"
)

// unreachedError explains a missing reply from a member to which no failed call belongs.
type unreachedError string

func (e unreachedError) Error() string { return string(e) }

// memberIn returns the member that a failed reply belongs to, or the zero value.
func (r *reply) memberIn(members []client.Member) client.Member {
	for _, m := range members {
		if m.ID == r.member || r.member == "" && m.ClientAddress == r.address {
			return m
		}
	}
	return client.Member{}
}

// addUnreached adds a failed reply for each member of the Raft configuration that has no reply.
func (e *examination) addUnreached(members []client.Member) {
	var unreached []client.Member
	for _, m := range members {
		// A node that is starting replies without an id.
		if !slices.ContainsFunc(e.replies, func(r reply) bool {
			return r.status.Self.ID == m.ID || r.status.Self.ID == "" && r.memberIn(members).ID == m.ID
		}) {
			unreached = append(unreached, m)
		}
	}
	var unidentified []*reply
	for i := range e.replies {
		if r := &e.replies[i]; r.err != nil && r.memberIn(members).ID == "" {
			unidentified = append(unidentified, r)
		}
	}
	if len(unreached) == 1 && unreached[0].ClientAddress == "" && len(unidentified) == 1 { // one endpoint is silent, and one member is missing
		unidentified[0].member = unreached[0].ID
		return
	}
	for _, m := range unreached {
		why := fmt.Sprintf("it does not answer at its client address %s, which may belong to another node", m.ClientAddress)
		if m.ClientAddress == "" {
			why = "no node that answers knows its client address, so it is probably down. Its last peer address is " + m.PeerAddress
		}
		err := unreachedError(fmt.Sprintf("it is a %s of the cluster, but %s", m.Role, why))
		e.replies = append(e.replies, reply{address: m.ClientAddress, member: m.ID, err: err})
	}
}

// countNodes returns how many members of the Raft configuration answered, and how many members there are.
// If no node lists the members, it counts the endpoints.
func (e *examination) countNodes() (answered, total int) {
	members := membersOf(e.replies)
	for _, n := range e.Nodes {
		if n.Answers && (len(members) == 0 || slices.ContainsFunc(members, func(m client.Member) bool { return m.ID == n.ID })) {
			answered++
		}
	}
	if len(members) == 0 {
		return answered, len(e.Nodes)
	}
	return answered, len(members)
}

// noteHiddenStatus records what the replies omit: the members, or the conditions of an old node.
func (e *examination) noteHiddenStatus() {
	if e.ClusterID != "" && len(membersOf(e.replies)) == 0 {
		e.skip(isWarning, "the members of the cluster: no node lists them to this identity")
	}
	for _, r := range e.replies {
		if r.status.Self.FeatureLevel == fsmtable.Level1 {
			e.skip(isWarning, "the conditions of "+r.status.Self.ID+": it runs 0.0.1, which reports none")
		}
	}
}
