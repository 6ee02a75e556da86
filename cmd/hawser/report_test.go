// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/erasure"
	"github.com/hawserdb/hawser/cmd/hawser/internal/snapshotcmd"
	"github.com/hawserdb/hawser/internal/app/rewind"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

const runName, childName = "runs/r", "runs/r/child"

// saveRun saves a version with the labels of a durable run.
func (s *scene) saveRun(name, status string) hawser.Version {
	options := []client.SaveOption{client.Label("run", status), client.Label("workflow", "v4:order")}
	if status == "done" {
		options = append(options, client.Finish())
	}
	return s.save(name, options...)
}

// markAll is like mark, but the cut contains all agents.
func (s *scene) markAll() {
	s.marked = fmt.Sprint(s.head().Number)
	s.hawser("cut", "create", "mark", "--prefix", "")
	s.hawser("snapshot", "save", s.archive)
}

// report runs a command, and returns its findings as "AGENT KIND, ...". It checks that the dry run changes
// no agent, prints each finding, and has the same findings.
func (s *scene) report(line string) string {
	s.t.Helper()
	args := strings.Fields(strings.NewReplacer("FILE", s.archive, "MARK", s.marked, "NAME", s.name).Replace(line))
	findings := func(flag string) (report rewind.Report, summary string) {
		got := s.hawser(append(args, flag, "-o", "json")...)
		if args[0] == "snapshot" {
			for _, agent := range cmdtest.Decode[[]snapshotcmd.RestoredView](s.t, got.Stdout) {
				report = append(report, agent.Report...)
			}
		} else {
			report = cmdtest.Decode[struct{ Report rewind.Report }](s.t, got.Stdout).Report
		}
		var words []string
		for _, f := range report {
			words = append(words, strings.Join(slices.Concat([]string{f.Agent, string(f.Kind)}, f.Txns, f.Agents), " "))
		}
		return report, strings.Join(words, ", ")
	}
	before := s.heads()
	report, planned := findings("--dry-run")
	text := s.hawser(append(args, "--dry-run")...)
	for _, f := range report {
		if want := "warning: " + f.Agent + ": " + f.Text; !strings.Contains(text.Stdout+text.Stderr, want) {
			s.t.Errorf("%s: the dry run prints %+v, want %q", line, text, want)
		}
	}
	if after := s.heads(); after != before {
		s.t.Errorf("%s: after the dry run, the agents are %s, want %s", line, after, before)
	}
	if _, got := findings("--yes"); got != planned {
		s.t.Errorf("%s reports %q, but its dry run reported %q", line, got, planned)
	}
	return planned
}

func (s *scene) heads() string {
	var heads []hawser.VersionRef
	for a, err := range s.conn.Agents(s.t.Context(), "") {
		heads = append(heads, hawser.VersionRef{Agent: sure(a, err).ID, Number: a.Head})
	}
	return fmt.Sprint(heads)
}

func (s *scene) wantReport(line, want string) {
	s.t.Helper()
	if got := s.report(line); got != want {
		s.t.Errorf("%s reports %q, want %q", line, got, want)
	}
}

// isDue reports whether a worker gets any agent of the scene.
func (s *scene) isDue() bool {
	return slices.ContainsFunc(sure(s.conn.Queues(s.t.Context(), "")), func(q hawser.Queue) bool { return q.Due > 0 })
}

// Claim: every way back reports work if and only if the cluster makes the agent due.
func TestReport_AgreesWithTheQueues(t *testing.T) {
	testutil.Medium(t)
	for _, agent := range []string{
		"crew/a", "crew/a hawser.queue=crew", "crew/a hawser.queue=crew hawser.wake=0", "crew/a hawser.queue=other hawser.wake=0",
		"crew/a hawser.queue=crew hawser.wake=0 hawser.finished=true", "crew/a hawser.queue=crew hawser.lease=" + strings.Repeat("a", 2*len(hawser.LeaseID{})),
		"served/a", "served/a hawser.wake=5", "served/a due=5", "served/a hawser.wake=soon",
		"runs/r workflow=v4:w run=open", "runs/r workflow=v4:w run=sleeping wake=1.5", "runs/r workflow=v4:w run=done hawser.finished=true",
		"runs/r workflow=v4:w run=cancelled hawser.finished=true", "runs/r workflow=v4:w run=cancelled hawser.finished=true cleaned=true",
		"other/r workflow=v4:w run=open",
	} {
		t.Run(agent, func(t *testing.T) {
			withScene(t, func(s *scene) {
				sure(s.conn.ClaimDue(s.t.Context(), client.DueRequest{Prefix: "served", Serve: true, WakeLabel: "due", Max: 1}))
				words := strings.Fields(agent)
				var labels []client.SaveOption
				for _, word := range words[1:] {
					key, value, _ := strings.Cut(word, "=")
					labels = append(labels, client.Label(key, value))
				}
				check := func(line string) {
					if got := s.report(line); strings.Contains(got, "work_") != s.isDue() {
						s.t.Errorf("%s reports %q, but the agent is due: %t", line, got, s.isDue())
					}
					s.save(s.name)
				}
				s.name = words[0]
				s.save(s.name, labels...)
				s.markAll()
				s.hawser("agent", "delete", s.name)
				check("agent undelete NAME")
				check("state rollback NAME MARK")
				check("cut rollback mark")
				check("snapshot restore FILE --agent NAME")
			})
		})
	}
}

// Claim: for any mix of labels, messages and rollbacks, the report predicts which agents a node hands to workers.
func TestReport_PredictsDueAgents(t *testing.T) {
	testutil.Medium(t)
	choices := []struct {
		label  string
		values []string
	}{
		{hawser.LabelQueue, []string{"", "", "", "", "runs", "served/", "other", "/"}},
		{hawser.LabelWake, []string{"", "", "0", "-1", "5.5", "soon", "1e30"}},
		{hawser.LabelListen, []string{"", "true", "false"}},
		{hawser.LabelLease, []string{"", "", strings.Repeat("a", 2*len(hawser.LeaseID{}))}},
		{"hawser.finished", []string{"", "", "true"}},
		{"due", []string{"", "5"}},
		{"run", []string{"", "open", "sleeping", "waiting", "done", "cancelled", "other"}},
		{"workflow", []string{"w", "v2:w", "v3:w", "v4:w"}},
		{"wake", []string{"", "1.5", "inf"}},
		{"cleaned", []string{"", "true"}},
	}
	withScene(t, func(s *scene) {
		ctx, random := s.t.Context(), rand.New(rand.NewPCG(1, 1))
		prefixes := []string{"runs", "served"}
		var targets []rewind.Target
		for _, prefix := range prefixes {
			sure(s.conn.ClaimDue(ctx, client.DueRequest{Prefix: prefix + "/all", Serve: true, WakeLabel: "due", Max: 1}))
		}
		for i := range 500 {
			s.name = fmt.Sprint(prefixes[i%len(prefixes)], "/all/", i)
			var labels []client.SaveOption
			for _, c := range choices {
				if value := c.values[random.IntN(len(c.values))]; value != "" {
					labels = append(labels, client.Label(c.label, value))
				}
			}
			if random.IntN(3) == 0 {
				s.save(s.name)
				s.send("pending")
			}
			v := s.save(s.name, labels...)
			if random.IntN(3) == 0 {
				v = sure(s.agent().Rollback(ctx, v.Number, client.ExpectVersion(v.Number)))
			}
			targets = append(targets, rewind.Target{Name: s.name, Live: hawser.Agent{Head: v.Number + 1}, Version: v, Own: v.Number})
		}
		findings := rewind.Checker{Client: s.conn, Timeout: time.Minute}.Check(ctx, targets).ByAgent()
		isDue := s.claimAll()
		for _, target := range targets {
			if got := findings[target.Name]; (len(got) > 0) != isDue[target.Name] {
				s.t.Errorf("%s with the labels %v has the findings %v, but is due: %t", target.Name, target.Version.Labels, got, isDue[target.Name])
			}
		}
	})
}

// claimAll claims all due agents, and returns their names.
func (s *scene) claimAll() map[string]bool {
	names := map[string]bool{}
	for _, q := range sure(s.conn.Queues(s.t.Context(), "")) {
		request := client.DueRequest{Prefix: q.Prefix, Topics: []client.Topic{{Name: q.Topic}}, Max: 1}
		for range q.Due {
			for _, claim := range sure(s.conn.ClaimDue(s.t.Context(), request)) {
				names[claim.Checkpoint.Version.Agent.Name] = true
			}
		}
	}
	return names
}

// Claim: the reports name exactly these findings.
func TestReport_Findings(t *testing.T) {
	testutil.Medium(t)
	ways := []string{"cut rollback mark", "state rollback NAME MARK", "snapshot restore FILE --agent NAME"}
	for name, test := range map[string]func(*scene){
		"idle agents": func(s *scene) {
			s.markAll()
			for _, way := range append(ways, "snapshot restore FILE --prefix crew --as archived") {
				s.save(s.name)
				s.wantReport(way, "")
			}
			for _, way := range []string{"agent undelete NAME", "agent undelete --prefix crew", ways[2]} {
				s.hawser("agent", "delete", s.name)
				s.wantReport(way, "")
			}
			s.newCluster()
			s.wantReport(ways[2]+" --as copy", "")
			s.wantReport(ways[2], "")
		},
		"a run that was waiting": func(s *scene) {
			s.name = runName
			s.saveRun(runName, "waiting")
			s.markAll()
			for _, way := range ways {
				s.saveRun(runName, "done")
				s.wantReport(way, "runs/r work_repeats")
			}
			s.wantReport(ways[2]+" --as runs/copy", "runs/copy work_repeats")
			s.wantReport(ways[2]+" --as archived/r", "")
		},
		"a job in a new cluster": func(s *scene) {
			s.save(s.name, client.Label("due", "0"))
			s.markAll()
			s.newCluster()
			s.wantReport(ways[2], "crew/a unknown")
		},
		"a copy that has worked": func(s *scene) {
			s.save(s.name, client.Label(hawser.LabelQueue, "crew"), client.Label(hawser.LabelWake, "0"))
			s.markAll()
			s.wantReport(ways[2]+" --as crew/copy", "crew/copy work_starts")
			s.save("crew/copy")
			s.wantReport(ways[2]+" --as crew/copy", "crew/copy work_repeats")
		},
		"an answered question": func(s *scene) {
			s.save(s.name, client.Label(hawser.LabelAsks, "Pay?"))
			s.markAll()
			for _, way := range ways {
				s.save(s.name)
				s.wantReport(way, "crew/a work_repeats")
			}
		},
		"messages": func(s *scene) {
			number := s.send("good")
			s.markAll()
			s.save(subjectName, client.Consume(number))
			s.save(partnerName, client.Emit(subjectName, nil))
			s.wantReport("snapshot restore FILE --prefix crew", "crew/a messages_stay, crew/a messages_lost, crew/a messages_lost, crew/b messages_lost")
			s.wantReport(ways[0], "crew/a work_repeats")
			s.wantReport(ways[1], "")
		},
		"messages of a deleted agent": func(s *scene) {
			s.markAll()
			s.save(s.name, client.Consume(s.send("later")))
			s.hawser("agent", "delete", s.name)
			s.save(s.name)
			s.wantReport(ways[2], "crew/a messages_lost")
		},
		"removed versions": func(s *scene) {
			s.markAll()
			removed := s.save(s.name, client.Consume(s.send("later")))
			s.save(s.name)
			cmdtest.NoError(s.t, s.agent().RemoveVersions(s.t.Context(), removed.Number))
			s.wantReport(ways[1], "crew/a unknown")
			s.hawser("agent", "delete", s.name, "--purge")
			s.wantReport(ways[2], "crew/a unknown")
		},
		"transactions": func(s *scene) {
			s.markAll()
			for _, name := range []string{subjectName, partnerName} {
				defer participateAs(s.t, s.conn.Agent(name), "paid", func(hawser.TxnID, hawser.TxnState) error { return nil })()
			}
			sure(s.conn.Transact(s.t.Context(), client.Txn{ID: "fee", Once: true, Participants: []client.TxnTask{{Agent: subjectName}, {Agent: partnerName}}}))
			s.hawser("snapshot", "save", s.archive+"2")
			s.wantReport(ways[1], "crew/a txn_undone fee, crew/a txn_blocked fee")
			s.wantReport("snapshot restore FILE --prefix crew", "crew/b txn_blocked fee")
			s.newCluster()
			s.wantReport("snapshot restore FILE2 --agent NAME", "crew/a txn_unprotected fee, crew/a unknown")
		},
	} {
		t.Run(name, func(t *testing.T) { withScene(t, test) })
	}
}

// Claim: a copy has the effects that its source has recorded since the archive, and none of its message
// numbers. It gets no effects from another agent with the source's name.
func TestRestore_CopyHasLaterEffects(t *testing.T) {
	withScene(t, func(s *scene) {
		s.pay("archived", []byte("first"))
		s.markAll()
		used := s.send("order")
		s.pay("later", []byte("receipt"))
		s.wantReport("snapshot restore FILE --agent crew/a --as copy", "")
		s.hawser("agent", "delete", subjectName)
		s.save(subjectName)
		s.pay("later", []byte("another receipt"))
		s.wantReport("snapshot restore FILE --agent crew/a --as second", "second unknown")
		s.name = "copy"
		if !s.pay("later", []byte("receipt")) {
			s.t.Error("the copy pays again")
		}
		if got := s.send("next"); got <= used {
			s.t.Errorf("the copy's message has the number %d, want more than %d", got, used)
		}
		s.name = "second"
		if s.pay("later", []byte("new")) {
			s.t.Error("the second copy has the effect of an unrelated agent")
		}
	})
}

// Claim: a partial restore from increments has the journal, the inbox and the log, as one from a single archive has.
func TestRestore_ChainHasWork(t *testing.T) {
	dir := t.TempDir()
	withScene(t, func(s *scene) {
		stop := participateAs(s.t, s.agent(), "paid", func(hawser.TxnID, hawser.TxnState) error { return nil })
		sure(s.conn.Transact(s.t.Context(), client.Txn{ID: "fee", Once: true, Participants: []client.TxnTask{{Agent: subjectName}}}))
		stop()
		for _, id := range []string{"archive", "increment"} {
			s.pay(id, []byte("receipt"))
			s.hawser("backup", "now", "--incremental", "--backup-to", dir)
		}
		s.send("pending")
		s.hawser("backup", "now", "--incremental", "--backup-to", dir)
		s.newCluster()
		s.archive = dir
		s.wantReport("snapshot restore FILE --agent NAME", "crew/a messages_lost, crew/a txn_unprotected fee, crew/a unknown")
		for _, id := range []string{"archive", "increment"} {
			if !s.pay(id, []byte("receipt")) {
				s.t.Errorf("the effect from the %s runs again", id)
			}
		}
	})
}

// Claim: a run returns after the agents below it, or the operation names them.
func TestRun_ChildrenAreNotForgotten(t *testing.T) {
	withScene(t, func(s *scene) {
		want := []string{childName + "/grandchild", childName, runName}
		for _, name := range want {
			s.saveRun(name, "done")
		}
		byNumber := fmt.Sprint("snapshot restore FILE --agent runs/r --version ", s.saveRun(runName, "done").Number)
		s.markAll()
		for _, line := range []string{"agent undelete --prefix runs", "snapshot restore FILE --prefix runs", "snapshot restore FILE --agent runs/r", byNumber} {
			s.hawser("agent", "delete", "--prefix", "runs", "--yes")
			if got := s.savedBy(line); !slices.Equal(got, want) {
				s.t.Errorf("%s returns the agents %q, want %q", line, got, want)
			}
		}
		s.hawser("agent", "delete", childName)
		s.hawser("agent", "delete", runName)
		s.wantReport("agent undelete runs/r", "runs/r agents_below runs/r/child")
		for _, got := range []string{
			fmt.Sprint(sure(erasure.Erase(s.t.Context(), s.conn, runName)).Warnings),
			s.hawser("agent", "delete", runName, "--purge").Stderr,
			s.hawser("snapshot", "purge", s.archive, runName).Stderr,
		} {
			if !strings.Contains(got, want[1]+", "+want[0]) {
				s.t.Errorf("an erasure reports %q, want both agents below the run", got)
			}
		}
		s.hawser("state", "get", want[0])
	})
}

// Claim: a queued job returns after the idle agents that it may need, and before the names above it.
func TestRestore_JobsReturnLast(t *testing.T) {
	withScene(t, func(s *scene) {
		sure(s.conn.ClaimDue(s.t.Context(), client.DueRequest{Prefix: "world/queue", Serve: true, WakeLabel: "due", Max: 1}))
		want := []string{"world/run", "world/queue/job", "world"}
		s.save(want[0])
		s.save(want[1], client.Label("due", "0"))
		s.save(want[2])
		s.markAll()
		for _, line := range []string{"agent undelete --prefix world", "snapshot restore FILE --prefix world"} {
			s.hawser("agent", "delete", "--prefix", "world", "--yes")
			if got := s.savedBy(line); !slices.Equal(got, want) {
				s.t.Errorf("%s returns the agents %q, want %q", line, got, want)
			}
		}
	})
}

// savedBy runs a command, and returns the agents in the order in which they got a version.
func (s *scene) savedBy(line string) (names []string) {
	ctx, cancel := context.WithTimeout(s.t.Context(), 5*time.Second)
	defer cancel()
	start := sync.OnceFunc(func() { s.report(line) })
	for batch := range s.conn.Watch(ctx, client.Kinds(hawser.EventVersionSaved)) {
		start()
		for _, e := range batch.Events {
			names = append(names, e.Name.Name)
		}
	}
	return names
}

// Claim: an erasure names only the cuts that keep a message of the agent, and a delete by prefix names
// the inboxes that it discards.
func TestDelete_NamesMessages(t *testing.T) {
	withScene(t, func(s *scene) {
		s.hawser("cut", "create", "before", subjectName)
		s.save(partnerName, client.Emit(subjectName, []byte("private")))
		s.hawser("cut", "create", "pending", subjectName)
		if got := s.hawser("agent", "delete", "--prefix", "crew", "--dry-run").Stderr; !strings.Contains(got, "does not restore them: crew/a\n") {
			s.t.Errorf("the delete prints %q, want the inbox of crew/a", got)
		}
		for m, err := range s.agent().Messages(s.t.Context()) {
			s.save(subjectName, client.Consume(sure(m, err).Number))
		}
		s.hawser("cut", "create", "after", subjectName)
		for _, got := range []string{
			s.hawser("agent", "delete", "--prefix", partnerName, "--purge", "--dry-run").Stderr,
			fmt.Sprint(sure(erasure.Erase(s.t.Context(), s.conn, partnerName)).Warnings),
			s.hawser("agent", "delete", partnerName, "--purge").Stderr,
		} {
			if !strings.Contains(got, "delivers them again: pending;") {
				s.t.Errorf("an erasure reports %q, want the cut pending", got)
			}
		}
	})
}
