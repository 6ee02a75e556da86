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

// ProblemKinds lists the kinds of problems that the doctor detects itself. The nodes report all
// other problems as conditions.
var ProblemKinds = []condition.Kind{
	{
		Name: "no-answer", Help: "A node does not respond to clients.",
		Follows: "Clients use the other nodes, if any are ready.",
		Do:      "systemctl status hawser   # on its machine\njournalctl -u hawser -e", More: "troubleshooting.md#a-node-has-stopped",
	},
	{
		Name: "majority-lost", Critical: true, Help: "No node is ready, and too few voters respond to elect a leader.",
		Follows: "Agents cannot save until a majority of the voters is running again.",
		Do: "systemctl restart hawser   # on each machine whose node does not respond\n" +
			"hawser cluster recover DIR   # only if their disks are lost: stop a remaining node, and specify its data directory",
		More: "recovery.md",
	},
	{
		Name: "member-cut-off", Help: "A member is running, but has no contact with the leader that the other nodes follow.",
		Follows: "The cluster tolerates one fewer failure. A restart does not fix a network fault or a wrong secret.",
		Do:      "journalctl -u hawser | grep -e 'peer connection refused' -e secret   # on its machine; if nothing matches, check the network path to its peer port",
		More:    "deploy.md#ports",
	},
	{
		Name: "tls-refused", Help: "The TLS settings of a node and the doctor do not match.",
		Follows: "Clients with the same settings cannot use this node. The node itself may be healthy.",
		Do:      "openssl s_client -brief -connect ADDRESS", More: "access.md#2-tls",
	},
	{
		Name: "archive-awaited", Critical: true, Help: "A new cluster is waiting for an archive to be restored.",
		Follows: "The cluster serves no clients until the restore is complete.",
		Do:      "hawser snapshot restore FILE   # add --continues archive if this cluster replaces the old one", More: "backup.md#restore-everything",
	},
	{
		Name: "rights-missing", Help: "The doctor lacks permission to read the conditions of the nodes.",
		Follows: "The doctor cannot detect full disks, lost nodes or missing backups.",
		Do:      "hawser access grant NAME read --everywhere   # as an administrator\nhawser doctor --token-file FILE", More: "access.md#4-tokens-and-roles-for-the-others",
	},
	{
		Name: "checks-incomplete", Help: "The doctor found no problem, but a check failed or timed out. This is only a hint if the unfinished checks can report only hints.",
		Follows: "The cluster or its agents may have problems that the doctor did not see.",
		Do:      "hawser doctor --patience 2m", More: "reference/node.md#the-doctor",
	},
	{
		Name: "not-ready", Help: "A node responds, but is not ready to serve clients.",
		Follows: "Clients use the other nodes.",
		Do:      "hawser cluster status --endpoints ADDRESS", More: "alerts.md#hawsernotready",
	},
	{
		Name: "clusters-differ", Critical: true, Help: "The endpoints belong to different clusters.",
		Follows: "Newly started programs may connect to either cluster, and do not see the data in the other.",
		Do:      "hawser cluster status --endpoints ADDRESS", More: "backup.md#restore-everything",
	},
	{
		Name: "agent-unhealthy", Help: "The process that owns an agent is failing or makes no progress.",
		Follows: "The agent is stalled until the process recovers or another process takes over.",
		Do:      "hawser agent health AGENT\nhawser agent handover AGENT INSTANCE", More: "resilience.md#what-the-cluster-knows",
	},
	{
		Name: "agent-quarantined", Help: "An agent is in quarantine.",
		Follows: "No process starts the agent until a person ends the quarantine.",
		Do:      "hawser agent decisions AGENT\nhawser agent unquarantine AGENT --reason TEXT   # after you have fixed the cause", More: "troubleshooting.md#agents-are-stuck",
	},
	{
		Name: "agent-crashed", Help: "The process of a LangGraph thread died during a run, and no process has resumed the thread. " +
			"Or an agent's step keeps failing, or workers keep returning a durable run to its queue; \"hawser agent show\" or the workers' logs then give the reason.",
		Follows: "The agent's work stays unfinished, and later messages wait.",
		Do: "hawser agent waiting AGENT   # shows the version; call saver.resume(graph) in your program to resume a thread\n" +
			"hawser state rollback AGENT VERSION   # leaves the thread's run unfinished, and ends this finding",
		More: "reference/langgraph.md#takeover",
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
		Do:      "hawser agent health AGENT   # shows the latest error", More: "troubleshooting.md#agents-are-stuck",
	},
	{
		Name: "worker-missing", Help: "An agent, a durable run or a series has been due for 30 s, and its queue has no worker.",
		Follows: "All work in the queue is blocked. Its workers have stopped, or use another name for the workflow or the prefix.",
		Do:      "python -m hawserdb.durable work MODULE   # MODULE defines the workflow\nhawser lock list   # workers hold runs/workflows/NAME for each registered workflow",
		More:    "durable.md#names-of-workflows",
	},
	{
		Name: "series-conflict", Help: "Running workers have different workflows or schedules for one series name.",
		Follows: "The series share one record of their last period, so they can lose periods. During a deploy that changes a series, the finding ends when the last old worker stops.",
		Do:      "hawser lock list   # the holders of runs/series/NAME/... are the workers of each definition; rename one series",
		More:    "reference/durable.md#recurring-runs",
	},
	{
		Name: "quota-full", Help: "A namespace has reached its limit of agents or versions, or 95 % of its limit of bytes. The check needs the role operate for the whole cluster.",
		Follows: "Saves that would exceed the limit are refused. Reads and deletions still work.",
		Do:      "hawser limits show\nhawser agent list --all-namespaces --sort size --limit 10   # delete data, or raise the limit",
		More:    "scale.md#divide-tenants-by-namespace",
	},
	{
		Name: "txn-log-full", Help: "The transaction log of a namespace has reached its size limit.",
		Follows: "The log drops its oldest entries early, so lookups do not find them. Commits that must not be repeated stay; if they fill the log, new transactions that commit at most once are refused.",
		Do:      "hawser txn log show\nhawser txn log set --max-size SIZE   # or shorten the time with --keep",
		More:    "reference/transaction-log.md#limits",
	},
}

// HintKinds lists the findings that need no action.
var HintKinds = []condition.Kind{
	{
		Name: "run-stalled", Help: "A durable run has recorded nothing for 30 s. If a process owns the run, this is a warning after ten minutes, unless all running steps have a timeout.",
		Follows: "The run does not continue until its step finishes or a worker claims the run.",
		Do:      "hawser state restore AGENT   # shows the steps; set a timeout on a step that hangs", More: "durable.md#retries-and-timeouts",
	},
	{
		Name: "agent-stalled", Help: "The process that owns an agent is waiting for a service, or has made no progress for a minute.",
		Follows: "The agent is stalled, unless the process is idle or busy with a long task.",
		Do:      "hawser agent claims AGENT   # shows the owning process; check its log", More: "troubleshooting.md#agents-are-stuck",
	},
	{
		Name: "agent-waits", Help: "A question or a transaction is waiting for a person.",
		Follows: "The work is blocked until a person resolves it.",
		Do:      "hawser agent waiting AGENT", More: "troubleshooting.md#what-waits-for-a-person",
	},
	{
		Name: "inbox-full", Help: "Served agents wait for an agent whose inbox is full.",
		Follows: "The senders get no step until the recipient consumes messages or is deleted.",
		Do:      "hawser agent show AGENT   # shows whether the recipient runs\nhawser agent waiting   # lists the senders", More: "reference/serve.md#full-inboxes",
	},
	{
		Name: "agent-saves-often", Help: "An agent saves 20 or more times per second.",
		Follows: "A program that is stuck in a loop fills the disks and slows down other agents.",
		Do:      "hawser state versions AGENT --limit 5   # shows the writer", More: "reference/node.md#disk-space",
	},
	{
		Name: "agent-odd", Help: "An agent's state keeps growing or repeating, or the agent fails often or has changed its save rate.",
		Follows: "The agent may need attention, or may fill the disks.",
		Do:      "hawser agent anomalies AGENT\nhawser state diff AGENT FROM TO", More: "resilience.md#health",
	},
	{
		Name: "voters-even", Help: "The number of voters is even.",
		Follows: "The cluster tolerates no more failures than it would with one voter fewer.",
		Do:      "hawser cluster promote NODE   # a standby\nhawser cluster remove NODE", More: "operations.md#add-a-node",
	},
	{
		Name: "zone-missing", Help: "Some members have a zone, and others have none.",
		Follows: "The cluster ignores zones when it chooses its voters.",
		Do:      "hawser cluster members   # set --zone on each node whose ZONE is empty", More: "zones.md",
	},
}

// newFinding returns a finding of the named kind. The kind may be unknown, because newer nodes can
// report new conditions.
func newFinding(name, about, problem string) Finding {
	d := Finding{Name: name, Severity: severityWarning, About: about, Problem: problem, Do: []string{}}
	isIntended := name == "upgrade-held"
	if isIntended || slices.ContainsFunc(HintKinds, func(k condition.Kind) bool { return k.Name == name }) {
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

// fill replaces the placeholder word, such as AGENT, with name in the finding's suggested commands.
// It also appends flags to each command that contains the placeholder.
func (d Finding) fill(word, name string, flags ...string) Finding {
	for i, line := range d.Do {
		line, remark, hasRemark := strings.Cut(line, "   # ")
		words := strings.Fields(line)
		at := slices.Index(words, word)
		if at < 0 {
			continue
		}
		words[at] = name
		end := len(words) // index of the first flag, where the positional arguments end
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
