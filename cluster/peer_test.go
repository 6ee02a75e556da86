// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"testing"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/cluster/datadir"
	"github.com/hawserdb/hawser/cluster/peer/peerpb"
)

// Claim: a node that knows the cluster secret but is not a member may call only the Peer methods
// that are listed here. Forwarded client calls pass, because the service checks them.
func TestAuthorizePeer_NonMember(t *testing.T) {
	dir, err := datadir.Open(t.TempDir()+"/data", "n1", datadir.Options{Halt: func(error) {}, BallastBytes: -1})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = dir.Close() }()
	starting := &Node{dir: dir, replica: &replica{}, joined: make(chan struct{})}
	member := &Node{dir: dir, replica: &replica{}, joined: make(chan struct{})}
	starting.discovery, member.discovery = &discovery{node: starting}, &discovery{node: member}
	close(member.joined)

	// Each pair holds the result codes of a call before and after the node has joined a cluster.
	always, onceJoined := [2]hawser.Code{hawser.CodeOK, hawser.CodeOK}, [2]hawser.Code{hawser.CodeUnavailable, hawser.CodeOK}
	listed := map[string][2]hawser.Code{
		"Promise": always, "Ping": always, "Term": always, "ReadIndex": always, "Recall": always,
		"Join": onceJoined, "Book": onceJoined, "Stand": onceJoined,
		"Suspicion": {hawser.CodeUnavailable, hawser.CodeRefused},
	}
	var names []string
	for _, m := range peerpb.Peer_ServiceDesc.Methods {
		names = append(names, m.MethodName)
	}
	for _, s := range peerpb.Peer_ServiceDesc.Streams {
		names = append(names, s.StreamName)
	}
	for _, name := range names {
		want, ok := listed[name]
		if !ok {
			want = [2]hawser.Code{hawser.CodePermissionDenied, hawser.CodePermissionDenied}
		}
		for i, n := range []*Node{starting, member} {
			if err := n.authorizePeer(t.Context(), "/"+peerpb.Peer_ServiceDesc.ServiceName+"/"+name); hawser.CodeOf(err) != want[i] {
				t.Errorf("%s, joined %v: got %v, want %v", name, n.hasJoined(), err, want[i])
			}
		}
	}
	if err := member.authorizePeer(t.Context(), hawserv1.State_Save_FullMethodName); err != nil {
		t.Errorf("a forwarded save: %v", err)
	}
}
