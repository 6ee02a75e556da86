// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cluster/condition"
)

// littleSpace is the free disk space below which a full disk may be the reason that a node exited.
const littleSpace = 256 << 20

// found adds a finding.
func (e *examination) found(name, about, problem string) {
	e.Findings = append(e.Findings, diagnose(name, about, problem))
}

func (e *examination) has(name, about string) bool {
	return slices.ContainsFunc(e.Findings, isOne(about, name))
}

// drop removes the findings about a node that have one of the given names.
func (e *examination) drop(about string, names ...string) {
	e.Findings = slices.DeleteFunc(e.Findings, isOne(about, names...))
}

func isOne(about string, names ...string) func(diagnosis) bool {
	return func(d diagnosis) bool { return d.About == about && slices.Contains(names, d.Name) }
}

// lookAtNodes evaluates the replies of the nodes.
func (e *examination) lookAtNodes() {
	e.Findings = []diagnosis{}
	members := membersOf(e.replies)
	e.addUnreached(members)
	clusters := map[string]bool{}
	for _, r := range e.replies {
		n := nodeView{ID: r.status.Self.ID, Address: r.address, Answers: r.err == nil}
		if r.err != nil {
			n.ID, n.Error = r.memberIn(members).ID, r.err.Error()
		} else if r.status.ClusterID != "" {
			clusters[r.status.ClusterID] = true
		}
		e.Nodes = append(e.Nodes, n)
		e.takeConditions(r.status.Conditions)
	}
	if len(clusters) > 1 {
		e.found("clusters-differ", "", "the nodes belong to the clusters "+strings.Join(slices.Sorted(maps.Keys(clusters)), ", "))
	}
	newest := newestOf(e.replies)
	e.ClusterID, e.Leader = newest.ClusterID, newest.Leader
	for _, r := range e.replies {
		if r.err != nil {
			e.lookAtSilence(r, members)
		} else {
			e.lookAtAnswer(r)
		}
	}
	if len(e.serving()) == 0 {
		e.lookAtOutage(members)
	}
	e.lookAtLeadersClock()
	e.lookAtVoters(members)
	e.noteHiddenStatus()
}

// takeConditions adds the conditions that a node reports, without duplicates.
func (e *examination) takeConditions(conditions []client.Condition) {
	for _, held := range conditions {
		if e.has(held.Name, held.Node) {
			continue
		}
		d := diagnose(held.Name, held.Node, held.Text)
		if held.Critical {
			d.Severity = isCritical
		}
		e.Findings = append(e.Findings, d)
	}
}

// serving returns the addresses of the nodes that are ready.
func (e *examination) serving() (addresses []string) {
	for _, r := range e.replies {
		if r.err == nil && r.status.Ready {
			addresses = append(addresses, r.address)
		}
	}
	return addresses
}

// lookAtSilence reports why a node does not respond, unless the leader has already reported it as
// silent.
func (e *examination) lookAtSilence(r reply, members []client.Member) {
	m := r.memberIn(members)
	if cause := tlsCauseOf(r.err); cause != nil {
		name := "tls-refused"
		if cause.text == certificateExpired {
			name = "certificate-ends"
		}
		if m.ID == "" || !e.has(name, m.ID) {
			problem := fmt.Sprintf("%s: %s: %s", r.address, cause.cause, cause.advice)
			e.Findings = append(e.Findings, diagnose(name, m.ID, problem).fill("ADDRESS", r.address))
		}
		return
	}
	if m.ID != "" && e.has("member-silent", m.ID) {
		return
	}
	problem, isRefused := e.silence(r)
	switch {
	case errors.As(r.err, new(unreachedError)):
		problem = r.err.Error()
	case m.ID == "" && slices.ContainsFunc(members, func(m client.Member) bool { return m.ClientAddress == "" }):
		problem += ". It may belong to a member whose client address is unknown"
	case m.ID == "" && len(members) > 0:
		problem += ". No member of the cluster names this address: if its node was removed, take it out of --endpoints (HAWSER_ENDPOINTS)"
	case m.FreeBytes > 0 && m.FreeBytes < littleSpace:
		problem += fmt.Sprintf(". Its disk had only %d MiB free", m.FreeBytes>>20)
	case m.Liveness == client.LivenessAlive && !isRefused:
		problem += ". The other nodes have not missed it yet: if that lasts, look at the network from here to it, or give --" + flagPatience + " more time"
	}
	e.found("no-answer", m.ID, problem)
}

// silence describes the error of a reply. It matches text, because gRPC does not preserve the type
// of the cause.
func (e *examination) silence(r reply) (problem string, isRefused bool) {
	switch text := r.err.Error(); {
	case strings.Contains(text, "connection refused"):
		return "nothing listens at " + r.address + ": the node's process has ended, or has another address", true
	case strings.HasSuffix(text, context.DeadlineExceeded.Error()):
		return fmt.Sprintf("%s does not answer within %v: the node's process or machine hangs, or the network loses the packets", r.address, e.patience), false
	}
	return fmt.Sprintf("%s does not answer within %v: %v", r.address, e.patience, r.err), false
}

// lookAtAnswer evaluates a node that responded. It replaces symptoms with their cause, because the
// advice for the symptoms would be to restart running nodes.
func (e *examination) lookAtAnswer(r reply) {
	s, id := r.status, r.status.Self.ID
	isLost := e.has("leader-missing", id)
	switch {
	case id == "" && strings.Contains(s.Reason, "cluster secret probably differs"): // the node is not a member, so it has no conditions
		e.found("secrets-differ", "", r.address+": "+s.Reason)
	case id != "" && len(e.serving()) > 0 && s.ClusterID == e.ClusterID && (isLost || e.has("member-silent", id)):
		e.drop(id, "leader-missing", "member-silent")
		if !e.has("secrets-differ", id) {
			e.found("member-cut-off", id, fmt.Sprintf("%s answers, but has no contact with the leader %s: the network between them fails or is slow, or their cluster secrets differ", r.address, e.Leader))
		}
	case !s.Ready && !isLost && !e.has("secrets-differ", id):
		e.Findings = append(e.Findings, diagnose("not-ready", id, r.address+" is not ready: "+s.Reason).fill("ADDRESS", r.address))
	}
}

// lookAtOutage raises severities and reports a lost majority when no node is ready.
func (e *examination) lookAtOutage(members []client.Member) {
	follows := "No node serves clients."
	if e.exitCode() == codeUnavailable {
		follows = "No node answers. Agents cannot save, unless the fault is at this machine or in --endpoints."
	}
	for i := range e.Findings {
		switch d := &e.Findings[i]; {
		case d.Name == "not-ready", d.Name == "no-answer":
			d.Severity, d.Follows = isCritical, follows
		case e.exitCode() == codeUnavailable: // TLS errors
			d.Severity = isCritical
		}
	}
	voters, silent := 0, []string{}
	for _, m := range members {
		if m.Role != client.RoleVoter {
			continue
		}
		if voters++; e.has("no-answer", m.ID) || e.has("member-silent", m.ID) {
			silent = append(silent, m.ID)
		}
	}
	if len(silent) > 0 && voters-len(silent) <= voters/2 {
		problem := fmt.Sprintf("a leader needs %d of the %d voters, and these do not answer: %s", voters/2+1, voters, strings.Join(silent, ", "))
		e.Findings = slices.Insert(e.Findings, 0, diagnose("majority-lost", "", problem))
	}
}

// lookAtLeadersClock blames the leader's clock if the leader reports the same offset for all other
// members. A leader of 0.1.0 does so when its own clock is wrong.
func (e *examination) lookAtLeadersClock() {
	var others []string
	var offsets []time.Duration
	for _, m := range membersOf(e.replies) {
		if m.ID == e.Leader || e.has("member-silent", m.ID) {
			continue
		}
		at := slices.IndexFunc(e.Findings, isOne(m.ID, "clocks-apart"))
		if at < 0 {
			return
		}
		_, text, _ := strings.Cut(e.Findings[at].Problem, "differs from the leader's by ")
		text, _, _ = strings.Cut(text, ":")
		offset, err := time.ParseDuration(text)
		if err != nil {
			return
		}
		others, offsets = append(others, m.ID), append(offsets, offset)
	}
	if len(others) < 2 || slices.Max(offsets)-slices.Min(offsets) > time.Second {
		return
	}
	for _, id := range others {
		e.drop(id, "clocks-apart")
	}
	e.found("clocks-apart", e.Leader, condition.WrongClock(-offsets[0], others))
}

// lookAtVoters checks the number of voters and their distribution over machines.
func (e *examination) lookAtVoters(members []client.Member) {
	voters, machines := 0, map[string]int{}
	for _, m := range members {
		if m.Role != client.RoleVoter {
			continue
		}
		voters++
		if host, _, err := net.SplitHostPort(m.PeerAddress); err == nil {
			machines[host]++
		}
	}
	if voters > 0 && voters%2 == 0 {
		e.found("voters-even", "", fmt.Sprintf("there are %d voters", voters))
	}
	for _, host := range slices.Sorted(maps.Keys(machines)) {
		if n := machines[host]; n > 1 && n > voters/2 {
			e.found("voters-together", "", fmt.Sprintf("%d of %d voters are at %s", n, voters, host))
		}
	}
}
