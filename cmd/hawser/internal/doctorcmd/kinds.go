// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package doctorcmd

import (
	"slices"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/cluster/condition"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
)

// ProblemKinds lists the problems that only an outside observer can detect, or that need no immediate
// action. The nodes report all other problems as conditions.
var ProblemKinds = []condition.Kind{
	{
		Name: "no-answer", Help: "A node does not answer clients.",
		Follows: "Clients use the other nodes, if any of them serves.",
		Do:      "systemctl status hawser   # on its machine\njournalctl -u hawser -e", More: "troubleshooting.md#a-node-has-stopped",
	},
	{
		Name: "majority-lost", Critical: true, Help: "No node serves, and too few voters answer to elect a leader.",
		Follows: "Agents cannot save until a majority of the voters runs again.",
		Do: "systemctl restart hawser   # on each machine whose node does not answer\n" +
			"hawser cluster recover DIR   # only if their disks are lost: stop a node that is left, and name its data directory",
		More: "troubleshooting.md#losing-a-majority",
	},
	{
		Name: "member-cut-off", Help: "A member runs, but has no contact with the leader that the other nodes follow.",
		Follows: "The cluster survives one failure less. A restart does not mend a network or a wrong secret.",
		Do:      "journalctl -u hawser | grep -e 'peer connection refused' -e secret   # on its machine; without a line, look at the network to its peer port",
		More:    "operations.md#three-nodes-by-hand",
	},
	{
		Name: "tls-refused", Help: "A node and the doctor do not agree on TLS.",
		Follows: "Clients with the same settings cannot use this node. The node itself may be well.",
		Do:      "openssl s_client -brief -connect ADDRESS", More: "access.md#2-tls",
	},
	{
		Name: "archive-awaited", Critical: true, Help: "A new cluster waits for its archive.",
		Follows: "It serves no client until then.",
		Do:      "hawser snapshot restore FILE   # add --continues archive if it takes the place of the old cluster", More: "backup.md#restore-everything",
	},
	{
		Name: "rights-missing", Help: "The doctor may not see what the nodes notice about themselves.",
		Follows: "Full disks, lost nodes and missing backups stay hidden from it.",
		Do:      "hawser access grant NAME read --everywhere   # as an administrator\nhawser doctor --token-file FILE", More: "access.md#4-tokens-and-roles-for-the-others",
	},
	{
		Name: "checks-incomplete", Help: "The doctor found no problem, but a check failed or ran out of time. This is a hint if the unfinished checks find only hints.",
		Follows: "The cluster or its agents may have problems that the doctor did not see.",
		Do:      "hawser doctor --patience 30s", More: "operations.md#watch-it",
	},
	{
		Name: "not-ready", Help: "A node answers, but cannot serve yet, or no longer.",
		Follows: "Clients use the other nodes.",
		Do:      "hawser cluster status --endpoints ADDRESS", More: "operations.md#watch-it",
	},
	{
		Name: "clusters-differ", Critical: true, Help: "The endpoints belong to different clusters.",
		Follows: "Programs that start now may use either, and miss what is in the other one.",
		Do:      "hawser cluster status --endpoints ADDRESS", More: "backup.md#restore-everything",
	},
	{
		Name: "agent-unhealthy", Help: "The process that owns an agent fails, or makes no progress.",
		Follows: "The agent stands still until it recovers or another process takes over.",
		Do:      "hawser agent health AGENT\nhawser agent handover AGENT INSTANCE", More: "resilience.md#what-the-cluster-knows",
	},
	{
		Name: "agent-quarantined", Help: "An agent is in quarantine.",
		Follows: "No process starts the agent until a person ends the quarantine.",
		Do:      "hawser agent decisions AGENT\nhawser agent unquarantine AGENT --reason TEXT   # when the cause is gone", More: "troubleshooting.md#agents-stand-still",
	},
	{
		Name: "effect-unknown", Help: "A process stopped during an effect that must not run twice, so the outcome of the effect is unknown.",
		Follows: "The agent cannot continue until a person checks the other system and resolves the effect.",
		Do: "hawser agent waiting AGENT   # names the effect\n" +
			"hawser effect resolve AGENT EFFECT --done --reason TEXT   # if it happened; otherwise use --retry",
		More: "troubleshooting.md#what-waits-for-a-person",
	},
	{
		Name: "service-unavailable", Help: "The owner of an agent has waited for a service for 30 s, and has not finished a step since.",
		Follows: "The owner retries indefinitely. Some causes need a person, such as an account without credit.",
		Do:      "hawser agent health AGENT   # shows the latest error", More: "troubleshooting.md#agents-stand-still",
	},
	{
		Name: "worker-missing", Help: "A durable run has been due for 30 s, and no worker knows its workflow.",
		Follows: "All runs of the workflow wait. Its workers have ended, or the workflow has another name in them.",
		Do:      "python -m hawserdb.durable work MODULE   # the module of the workflow\nhawser lock list   # workers hold runs/workflows/NAME for each workflow that they know",
		More:    "durable.md#names-of-workflows",
	},
}

// HintKinds lists the findings that need no action.
var HintKinds = []condition.Kind{
	{
		Name: "run-stalled", Help: "A durable run has recorded nothing for 30 s. If a process owns the run, this is a warning after ten minutes, unless all running steps have a timeout.",
		Follows: "The run does not go on until its step ends, or a worker takes it.",
		Do:      "hawser state restore AGENT   # its steps; give a step that hangs a timeout", More: "durable.md#retries-and-timeouts",
	},
	{
		Name: "agent-stalled", Help: "The process that owns an agent waits for a service, or has made no progress for a minute.",
		Follows: "The agent stands still, unless the process does long work or has nothing to do.",
		Do:      "hawser agent claims AGENT   # names the process: look at its log", More: "troubleshooting.md#agents-stand-still",
	},
	{
		Name: "agent-waits", Help: "A question or a transaction waits for a person.",
		Follows: "The work goes on only when a person has settled it.",
		Do:      "hawser agent waiting AGENT", More: "troubleshooting.md#what-waits-for-a-person",
	},
	{
		Name: "agent-saves-often", Help: "An agent saves 20 times a second or more.",
		Follows: "If its program is in a loop, it fills the disks and slows the other agents.",
		Do:      "hawser state versions AGENT --limit 5   # names who saves", More: "operations.md#disk-space",
	},
	{
		Name: "agent-odd", Help: "An agent grows, repeats itself, fails often, or has changed its pace.",
		Follows: "It may need a person, or fill the disks.",
		Do:      "hawser agent anomalies AGENT\nhawser state diff AGENT FROM TO", More: "resilience.md#health",
	},
	{
		Name: "voters-even", Help: "The number of voters is even.",
		Follows: "The cluster survives no more failures than with one voter less.",
		Do:      "hawser cluster promote NODE   # a standby\nhawser cluster remove NODE", More: "operations.md#add-a-node",
	},
	{
		Name: "voters-together", Help: "A majority of the voters is on one machine.",
		Follows: "If that machine fails, agents cannot save.",
		Do:      "hawser cluster members   # the column PEERS", More: "operations.md#add-a-node",
	},
}

// newFinding returns a finding of the named kind. The kind may be unknown, because newer nodes can
// report new conditions.
func newFinding(name, about, problem string) Finding {
	d := Finding{Name: name, Severity: severityWarning, About: about, Problem: problem, Do: []string{}}
	isWanted := name == "upgrade-held"
	if isWanted || slices.ContainsFunc(HintKinds, func(k condition.Kind) bool { return k.Name == name }) {
		d.Severity = severityHint
	}
	for _, k := range slices.Concat(cluster.Conditions(), ProblemKinds, HintKinds) {
		if k.Name == name {
			d.Follows, d.Do, d.Runbook = k.Follows, strings.Split(k.Do, "\n"), cmdutil.DocsURL+"alerts.md#"+name
			if k.Critical {
				d.Severity = severityCritical
			}
		}
	}
	return d
}

// fill replaces the placeholder word with name in the suggested commands. It also adds flags to
// each command that contains the placeholder.
func (d Finding) fill(word, name string, flags ...string) Finding {
	for i, line := range d.Do {
		line, remark, hasRemark := strings.Cut(line, "   # ")
		words := strings.Fields(line)
		at := slices.Index(words, word)
		if at < 0 {
			continue
		}
		words[at] = name
		end := len(words) // end of the arguments
		if n := slices.IndexFunc(words[at+1:], func(w string) bool { return strings.HasPrefix(w, "--") }); n >= 0 {
			end = at + 1 + n
		}
		d.Do[i] = string(hawser.Suggest(strings.Join(words[:at], " "), words[at:end], slices.Concat(words[end:], flags)...))
		if hasRemark {
			d.Do[i] += "   # " + remark
		}
	}
	return d
}
