// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package audit_test

import (
	"testing"

	"github.com/hawserdb/hawser"
	clusteraudit "github.com/hawserdb/hawser/cluster/audit"
	"github.com/hawserdb/hawser/fsm/audit"
)

// Claim: sentences refer to nodes by name, and plainly describe leader changes with their reasons,
// problems with their durations, and decisions about agents.
func TestSentence(t *testing.T) {
	t.Parallel()
	const n1, n2 = "n1-8b704aa9", "n2-00c0ffee"
	mad := hawser.AgentID{Namespace: "default", Name: "crew/mad"}
	const second = int64(1e9)
	for want, fact := range map[string]audit.Fact{
		"n1 became the leader": {Kind: hawser.MomentLeaderElected, Node: n1, Number: 2},
		"n2 became the leader in place of n1, because its process is gone; nobody led for 0.8s": {
			Kind: hawser.MomentLeaderElected, Node: n2, Other: n1, Number: 3, Reason: "leader " + n1 + ": its process is gone; nobody led for 0.8s",
		},
		"n2 became the leader in place of n1: nobody led for 2s": {Kind: hawser.MomentLeaderElected, Node: n2, Other: n1, Reason: "nobody led for 2s"},
		"n1 became the leader again":                             {Kind: hawser.MomentLeaderElected, Node: n1, Other: n1},
		"n1-00000001 became the leader in place of n1-00000002":  {Kind: hawser.MomentLeaderElected, Node: "n1-00000001", Other: "n1-00000002"},
		"n1 stopped responding to the leader":                    {Kind: hawser.MomentNodeSilent, Node: n1},
		"no voter to spare: 2 of 3 voters answer":                {Kind: hawser.MomentConditionBegan, Name: "no-voter-to-spare", Reason: "2 of 3 voters answer"},
		"n1: disk slow: over, after 41s":                         {Kind: hawser.MomentConditionEnded, Name: "disk-slow", Node: n1, Since: second},
		"crew/mad was put in quarantine: it loops":               {Kind: hawser.MomentDecision, Agent: mad, Reason: "quarantine: it loops"},
		"crew/mad was released from quarantine":                  {Kind: hawser.MomentDecision, Agent: mad, Reason: "release"},
		"decision about crew/mad: restart":                       {Kind: hawser.MomentDecision, Agent: mad, Reason: "restart"},
	} {
		m := &audit.Moment{Fact: fact}
		m.Time = 42 * second
		if got := clusteraudit.Sentence(m); got != want {
			t.Errorf("got  %q\nwant %q", got, want)
		}
	}
}

// Claim: a replaced node is distinguished from the new node with the same name, even while both are
// members.
func TestSentence_SameName(t *testing.T) {
	t.Parallel()
	const n1, old, fresh = "n1-8b704aa9", "n3-00000001", "n3-00000002"
	for _, test := range []struct {
		fact    audit.Fact
		members []string
		want    string
	}{
		{audit.Fact{Kind: hawser.MomentNodePromoted, Node: fresh}, []string{n1, fresh}, "n3 became a voter"},
		{audit.Fact{Kind: hawser.MomentNodeRemoved, Node: old}, []string{n1, fresh}, "the old n3 (n3-00000001) was removed from the cluster"},
		{audit.Fact{Kind: hawser.MomentLeaderElected, Node: n1, Other: old}, []string{n1, fresh}, "n1 became the leader in place of the old n3 (n3-00000001)"},
		{audit.Fact{Kind: hawser.MomentConditionBegan, Node: old, Name: "disk-low"}, []string{n1, fresh}, "the old n3 (n3-00000001): disk low"},
		{audit.Fact{Kind: hawser.MomentNodeSilent, Node: old}, []string{n1, old, fresh}, "n3-00000001 stopped responding to the leader"},
		{audit.Fact{Kind: hawser.MomentNodeRemoved, Node: old}, []string{n1}, "n3 was removed from the cluster"},
	} {
		if got := clusteraudit.Sentence(&audit.Moment{Fact: test.fact}, test.members...); got != test.want {
			t.Errorf("got  %q\nwant %q", got, test.want)
		}
	}
}
