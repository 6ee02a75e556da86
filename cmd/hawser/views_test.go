// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/agentcmd"
	"github.com/hawserdb/hawser/cmd/hawser/internal/clustercmd"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/cmd/hawser/internal/statecmd"
	"github.com/hawserdb/hawser/internal/app/jsonview"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// Claim: JSON results match the golden file, because scripts depend on their form: snake_case keys,
// RFC 3339 times, hex hashes, and no null lists or maps. The golden file also covers the
// corresponding tables.
func TestViews_Golden(t *testing.T) {
	at := time.Date(2026, 11, 23, 16, 40, 1, 500_000_000, time.UTC)
	v := hawser.Version{
		Agent: hawser.AgentID{Namespace: "default", Name: "crew/researcher-7"}, Number: 12, Size: 1024, SHA256: hawser.Hash{0xab, 0xcd},
		Parent: 11, Instance: "host-1-abcd", Labels: map[string]string{"step": "12", "a": "b"}, ContentType: "application/json",
		Schema: "v2", CreatedAt: at, Revision: 99, State: hawser.VersionLive, StoredSize: 300,
	}
	a := hawser.Agent{ID: v.Agent, Head: 12, Version: &v, Versions: 12, StoredSize: 3600, CreatedAt: at, Epoch: 2, Owner: v.Instance, Fenced: true}
	leader := client.Member{
		ID: "n1-0a1b2c3d", Name: "n1", Role: client.RoleVoter, Leader: true, Liveness: client.LivenessAlive,
		PeerAddress: "127.0.0.1:7421", ClientAddress: "127.0.0.1:7420", GossipAddress: "127.0.0.1:7422", HTTPAddress: "127.0.0.1:7480",
		AppliedIndex: 500, FeatureLevel: 1, FreeBytes: 1 << 30, Version: "devel",
	}
	standby := client.Member{ID: "n2-ffffffff", Name: "n2", Role: client.RoleStandby, Liveness: client.LivenessSuspect, AppliedIndex: 480}
	s := client.Status{
		Self: leader, Members: []client.Member{leader, standby}, Ready: true, ClusterID: "00ff", Generation: 1, Revision: 99,
		MachineTime: at, Leader: leader.ID, LeaderAddress: leader.ClientAddress, Term: 3, CommitIndex: 500, AppliedIndex: 500,
		FeatureLevel: 1, StartedAt: at, Agents: 1, Notes: []string{"n2 is promoted when it has caught up"},
		Conditions: []client.Condition{{Name: "disk-slow", Node: standby.ID, Text: "its disk is slow", Since: at}},
	}
	var out bytes.Buffer
	env := &cmdutil.Env{Stdout: &out}
	for name, show := range orderedPrints(env, v, a, s) {
		out.WriteString("# " + name + "\n")
		if err := show(); err != nil {
			t.Fatal(err)
		}
		out.WriteString("\n")
	}
	golden(t, "views.txt", out.String())
}

func orderedPrints(env *cmdutil.Env, v hawser.Version, a hawser.Agent, s client.Status) func(func(string, func() error) bool) {
	return func(yield func(string, func() error) bool) {
		_ = yield("version, json", func() error { return cmdutil.PrintVersion(env, true, v) }) &&
			yield("version", func() error { return cmdutil.PrintVersion(env, false, v) }) &&
			yield("version without labels, json", func() error { return env.WriteJSON(cmdutil.NewVersionView(hawser.Version{})) }) &&
			yield("versions", func() error { return cmdutil.StreamTable(env, cmdtest.Seq(nil, v), statecmd.VersionColumns) }) &&
			yield("agent, json", func() error { return env.WriteJSON(cmdutil.NewAgentView(a)) }) &&
			yield("agent", func() error { return agentcmd.PrintAgent(env, a) }) &&
			yield("status, json", func() error { return env.WriteJSON(cmdutil.NewStatusView(s)) }) &&
			yield("status", func() error { return clustercmd.PrintStatus(env, s, false) }) &&
			yield("status before there is a cluster", func() error { return clustercmd.PrintStatus(env, client.Status{Reason: "no leader"}, false) }) &&
			yield("members, json", func() error { return env.WriteJSON(jsonview.All(s.Members, jsonview.OfMember)) })
	}
}
