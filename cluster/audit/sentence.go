// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package audit

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/datadir"
	"github.com/hawserdb/hawser/fsm/audit"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/internal/telemetry/duration"
)

// Sentence returns a human-readable description of an event in the cluster's history. members holds
// the IDs of the current nodes, and is used to distinguish nodes with the same name.
func Sentence(m *audit.Moment, members ...string) string {
	node := memberIDs(members).name
	if m.Kind.IsOfAgent() {
		return describeAgentEvent(m)
	}
	switch m.Kind { //nolint:exhaustive // the remaining event kinds describe agents, or were added by a later release
	case hawser.MomentLeaderElected:
		return describeElection(m, node)
	case hawser.MomentNodeStarted:
		return node(m.Node) + " started with version " + cmp.Or(m.Name, "unknown")
	case hawser.MomentNodeJoined:
		return node(m.Node) + " joined as a standby"
	case hawser.MomentNodePromoted:
		return node(m.Node) + " became a voter"
	case hawser.MomentNodeDemoted:
		return node(m.Node) + " became a standby"
	case hawser.MomentNodeRemoved:
		return node(m.Node) + " was removed from the cluster"
	case hawser.MomentNodeSilent:
		return node(m.Node) + " stopped responding to the leader"
	case hawser.MomentNodeBack:
		return node(m.Node) + " responds to the leader again" + after(m)
	case hawser.MomentConditionBegan:
		return audit.WithReason(condition(m, node), m.Reason)
	case hawser.MomentConditionEnded:
		return condition(m, node) + ": over" + after(m)
	case hawser.MomentLevelRaised:
		return fmt.Sprintf("all nodes support feature level %d", m.Number)
	case hawser.MomentArchiveRestored:
		return "an archive was restored"
	}
	return fmt.Sprintf("%s (this node's version cannot show the details)", m.Kind)
}

// memberIDs holds the IDs of the current members.
type memberIDs []string

// name returns the display name of a node. If another member has the same name, the result contains
// the node's ID, alone or together with the name.
func (r memberIDs) name(id string) string {
	name := datadir.NodeName(id)
	switch {
	case name == "":
		return id
	case !slices.ContainsFunc(r, func(other string) bool { return other != id && datadir.NodeName(other) == name }):
		return name
	case slices.Contains(r, id):
		return id
	}
	return "the old " + name + " (" + id + ")"
}

// describeElection describes which node replaced which leader, and why. The reason may start with
// the ID of the previous leader, as the failure detector reported it.
func describeElection(m *audit.Moment, node func(id string) string) string {
	now, before := node(m.Node), node(m.Other)
	if now == before && m.Node != m.Other {
		now, before = m.Node, m.Other // the two nodes have the same name, so show their IDs
	}
	switch reason, judged := strings.CutPrefix(m.Reason, "leader "+m.Other+": "); {
	case m.Other == "":
		return audit.WithReason(now+" became the leader", m.Reason)
	case m.Other == m.Node:
		return audit.WithReason(now+" became the leader again", m.Reason)
	case judged:
		return now + " became the leader in place of " + before + ", because " + reason
	default:
		return audit.WithReason(now+" became the leader in place of "+before, m.Reason)
	}
}

func describeAgentEvent(m *audit.Moment) string {
	agent := m.Agent.Name
	if m.Agent.Namespace != hawser.DefaultNamespace {
		agent = m.Agent.String()
	}
	who := cmp.Or(m.Instance, "somebody")
	switch m.Kind { //nolint:exhaustive // the remaining event kinds describe nodes, not agents
	case hawser.MomentClaimLost:
		why := m.Reason
		if why == claim.ReasonExpired {
			why = "it sent no heartbeat"
			if m.Since > 0 {
				why += " for " + elapsed(m.Since, m.Time)
			}
		}
		text := audit.WithReason(who+" lost "+agent, why)
		if m.Other != "" {
			text += "; " + m.Other + " took over immediately"
		}
		return text
	case hawser.MomentTakenOver:
		if m.Other == m.Instance {
			return fmt.Sprintf("%s owns %s again, after %s without an owner", who, agent, elapsed(m.Since, m.Time))
		}
		return fmt.Sprintf("%s took over %s from %s, after %s without an owner", who, agent, cmp.Or(m.Other, "somebody"), elapsed(m.Since, m.Time))
	case hawser.MomentWriteRefused:
		text := fmt.Sprintf("%s was refused a %s of %s", who, m.Name, agent)
		if m.Count > 1 {
			text += fmt.Sprintf(", %d times in %s", m.Count, elapsed(m.Time, m.Until))
		}
		if m.Other == "" {
			return text + ": the agent has no owner"
		}
		return text + ": " + m.Other + " owns the agent"
	case hawser.MomentUnhealthy:
		return audit.WithReason(who+", which owns "+agent+", is unhealthy", m.Reason)
	case hawser.MomentHealthy:
		return agent + " is healthy again" + after(m)
	case hawser.MomentDecision:
		return describeDecision(agent, m.Reason)
	}
	if m.Reason == "" {
		return fmt.Sprintf("version %d of %s is corrupt", m.Number, agent)
	}
	return fmt.Sprintf("%s cannot use version %d: %s", agent, m.Number, m.Reason)
}

// describeDecision describes a decision by an agent's supervisor or operator. reason starts with
// the kind of decision.
func describeDecision(agent, reason string) string {
	if why, is := strings.CutPrefix(reason, "quarantine"); is {
		return agent + " was put in quarantine" + why
	}
	if why, is := strings.CutPrefix(reason, "release"); is {
		return agent + " was released from quarantine" + why
	}
	return audit.WithReason("decision about "+agent, reason)
}

// condition returns the name of a condition, such as "disk-slow", in words.
func condition(m *audit.Moment, node func(id string) string) string {
	words := strings.ReplaceAll(m.Name, "-", " ")
	if m.Node == "" {
		return words
	}
	return node(m.Node) + ": " + words
}

// after formats the duration of a state that has ended.
func after(m *audit.Moment) string {
	if m.Since == 0 {
		return ""
	}
	return ", after " + elapsed(m.Since, m.Time)
}

// elapsed formats the time between two timestamps in Unix nanoseconds.
func elapsed(from, to int64) string { return duration.Format(time.Duration(to - from)) }
