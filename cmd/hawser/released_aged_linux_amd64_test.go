// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
	"github.com/hawserdb/hawser/internal/testutil/compat"
)

var releasedProgram = flag.String("released.program", "", "record the aged cluster with this `program`, instead of the checkout's")

// Claim: on the day of its recording, the data directory of a release's aged cluster still has its
// tombstones, and its deleted agents can be undeleted.
func TestReleased_AgedOnItsLastDay(t *testing.T) {
	testutil.Medium(t)
	if compat.Writing() {
		recordAged(t)
	}
	for _, file := range compat.Files(t, "aged.tar.zst") {
		t.Run(compat.Commit(file), func(t *testing.T) {
			facts := readAgedFacts(t, file)
			c := startNodeAt(t, facts.Date, *releasedProgram, compat.Unpack(t, file))
			db := c.Dial(t, "test")
			for _, want := range facts.Agents {
				if got := describeAged(t, db, want.Name); got != want {
					t.Errorf("got %+v, want %+v", got, want)
				}
			}
			for _, name := range []string{"before/deleted", "after/deleted"} {
				c.Want(t, cmdutil.ExitOK, "", "agent", "undelete", name)
				c.WantState(t, name, name)
			}
		})
	}
}

func startNodeAt(t *testing.T, date time.Time, program, dataDir string) *cmdtest.DatedCluster {
	t.Helper()
	dir := t.TempDir()
	plan, err := localcluster.PlanFree(dir, 1)
	cmdtest.NoError(t, err)
	plan[0].Dir = dataDir
	return cmdtest.StartClusterAt(t, date, program, dir, plan)
}

func describeAged(t *testing.T, db *client.Client, name string) agedAgent {
	t.Helper()
	a, err := db.Agent(name).Show(t.Context())
	if errors.Is(err, hawser.ErrNotFound) { // from level 8 on, a claim alone creates no visible agent
		holding, err := db.Agent(name).Owner(t.Context())
		cmdtest.NoError(t, err)
		return agedAgent{Name: name, Epoch: holding.Epoch}
	}
	cmdtest.NoError(t, err)
	return agedAgent{Name: name, Head: a.Head, Epoch: a.Epoch, Fenced: a.Fenced, Live: a.Version != nil}
}

// agedHistories lists the agents that each period of the recording creates, with the steps for
// agedRecorder.play. The last steps run on the last day of the recording.
var agedHistories = []struct{ name, first, last string }{
	{"plain", "save save", ""},
	{"pruned", "save save save save save save", ""},
	{"claimed", "claim save release", ""},
	{"claimed-without-save", "save claim release", ""},
	{"claimed-without-version", "", "claim release"},
	{"unclaimed", "claim save release unclaim save", ""},
	{"unclaimed-without-save", "save claim release unclaim", ""},
	{"owned", "save", "claim"},
	{"deleted", "save", "delete"},
	{"deleted-by-owner", "claim save release", "claim delete release"},
}

// agedRecorder fills one node while its clock advances.
type agedRecorder struct {
	t     *testing.T
	c     *cmdtest.DatedCluster
	db    *client.Client
	facts agedFacts
}

// recordAged records a cluster that is 64 days old. The floor of the default namespace rises on the
// days 32 and 64, and the agents' prefixes name the period of their creation. The namespace "young"
// has no floor. The node is killed at the end, so that its log contains the last period.
func recordAged(t *testing.T) {
	t.Helper()
	dataDir := filepath.Join(t.TempDir(), "data")
	c := startNodeAt(t, time.Date(2025, time.January, 1, 12, 0, 0, 0, time.UTC), *releasedProgram, dataDir)
	r := &agedRecorder{t: t, c: c, db: c.Dial(t, "recorder")}
	r.run("retention set --keep-last 3")
	r.run("txn log set --keep 36500d")
	r.run("state save plain --namespace young")
	r.run("state save claimed-without-save --namespace young")
	r.run("agent run --namespace young --ttl 1m claimed-without-save -- true")

	periods := []string{"before/", "between/", "after/"}
	for _, period := range periods {
		for _, h := range agedHistories {
			r.play(period+h.name, h.first)
		}
		r.run("agent fork " + period + "claimed " + period + "fork-of-claimed")
		if period != "after/" {
			r.raiseFloor(period + "forgotten")
		}
	}
	r.play("before/forgotten", "save") // a new agent with the name of a removed tombstone
	names := []string{"before/forgotten", "kept/a", "kept/b", "undone/a", "undone/b"}
	for _, period := range periods {
		names = append(names, period+"fork-of-claimed")
		for _, h := range agedHistories {
			r.play(period+h.name, h.last)
			names = append(names, period+h.name)
		}
	}
	r.commit("kept")
	r.commit("undone")
	r.run(fmt.Sprint("state rollback undone/a ", describeAged(t, r.db, "undone/a").Head-1))
	cmdtest.Await(t, "retention has pruned the last period", func() bool {
		a, err := r.db.Agent("after/pruned").Show(t.Context())
		return err == nil && a.Versions == 3
	})

	r.writeAnswers(names)
	archive := filepath.Join(t.TempDir(), "archive")
	r.run("snapshot save --all-namespaces " + archive)
	compat.Write(t, "aged.hawser", compat.Read(t, archive))
	cmdtest.NoError(t, c.KillAll())
	compat.Write(t, "aged.tar.zst", compat.Pack(t, dataDir))
}

// run runs a command line with the release's program, and returns its output as [printed] does.
func (r *agedRecorder) run(line string) any {
	env := []string{"HAWSER_ENDPOINTS=" + r.c.Endpoints()[0], "HAWSER_OUTPUT=json", "HAWSER_TIMEOUT=2m"}
	return decodePrinted(r.t, line, cmdtest.Execute(r.t, r.c.Bin, "a state", env, strings.Fields(line)...))
}

// play applies steps to an agent. Every version has the agent's name as its state.
func (r *agedRecorder) play(name, steps string) {
	ctx := r.t.Context()
	a := r.db.Agent(name)
	var claim *client.Claim
	for step := range strings.FieldsSeq(steps) {
		var err error
		switch {
		case step == "claim":
			claim, err = a.Claim(ctx, client.TTL(hawser.MaxTTL))
		case step == "release":
			err = claim.Release(ctx)
			claim = nil
		case step == "unclaim":
			err = a.Unclaim(ctx, "repaired")
		case step == "save" && claim != nil:
			_, err = claim.Save(ctx, []byte(name))
		case step == "save":
			_, err = a.Save(ctx, []byte(name), client.Overwrite())
		case step == "delete" && claim != nil:
			err = claim.Delete(ctx)
		case step == "delete":
			r.run("agent delete " + name) //nolint:contextcheck // commands use the test's context
		default:
			err = errors.New("unknown step")
		}
		if err != nil {
			r.t.Fatalf("%s %s: %v", step, name, err)
		}
	}
}

// raiseFloor deletes a claimed agent, restarts the node 32 days later, and waits until the agent's
// tombstone is removed.
func (r *agedRecorder) raiseFloor(name string) {
	t := r.t
	r.play(name, "claim "+strings.Repeat("save ", 70)+"release claim delete release")
	tombstone := describeAged(t, r.db, name)
	r.facts.FloorNumber = tombstone.Head
	r.facts.FloorEpoch = tombstone.Epoch

	cmdtest.NoError(t, r.c.StopAll(t.Context()))
	r.c.Advance(t, 32*24*time.Hour)
	r.c.StartNode(t, 0)
	r.c.WaitReady(t)
	archive := filepath.Join(t.TempDir(), "archive")
	cmdtest.Await(t, "the tombstone of "+name+" is removed", func() bool {
		r.run("snapshot save --force " + archive)
		return !strings.Contains(fmt.Sprint(r.run("snapshot dump "+archive)), name)
	})
}

// commit creates the agents id/a and id/b, and commits their transaction.
func (r *agedRecorder) commit(id string) {
	t := r.t
	apply := func(hawser.TxnID, hawser.TxnState) error { return nil }
	r.play(id+"/a", "save")
	r.play(id+"/b", "save")
	defer participateAs(t, r.db.Agent(id+"/a"), "debited", apply)()
	defer participateAs(t, r.db.Agent(id+"/b"), "credited", apply)()
	_, err := r.db.Transact(t.Context(), agedTxn(id))
	cmdtest.NoError(t, err)
	cmdtest.Await(t, "the participants have acknowledged "+id, func() bool {
		info, err := r.db.Txn(t.Context(), id)
		return err == nil && info.Done
	})
}

// writeAnswers records the facts about the agents, and the release's answers that no date changes.
func (r *agedRecorder) writeAnswers(names []string) {
	var answers []compat.Answer
	note := func(line string, isArchived bool) {
		answers = append(answers, compat.Answer{Command: line, Archived: isArchived, Printed: r.run(line)})
	}
	for _, name := range slices.Sorted(slices.Values(names)) {
		a := describeAged(r.t, r.db, name)
		r.facts.Agents = append(r.facts.Agents, a)
		if a.Live {
			isParticipant := strings.HasPrefix(name, "kept/") || strings.HasPrefix(name, "undone/")
			note("state versions "+name, !isParticipant) // archives omit the transaction of a version
			note("state restore "+name, true)
		}
	}
	note("agent list --all-namespaces", false)
	note("state versions plain --namespace young", true)
	note("txn list --log", true)
	compat.WriteAnswers(r.t, "aged.json", answers)

	r.facts.Date = r.c.Now().UTC()
	text, err := json.MarshalIndent(r.facts, "", " ")
	cmdtest.NoError(r.t, err)
	compat.Write(r.t, "aged-agents.json", append(text, '\n'))
}
