// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/step"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/increment"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/snapshot"
)

// restore continues on a machine that is restored from an archive, which aborts the undecided attempts.
func (r *stepRun) restore() {
	// A restored machine refuses a request that has not seen the number of an undone delete.
	later := newSave(agentID("payer"), "saved", "")
	later.Request = r.request(r.head("payer").Number)
	later.Fence, later.Keep = r.fence, &history.KeepCommits{}
	r.must(later)
	checkArchive(r.t, r.m)
	restored := restore(r.t, r.m)
	r.m = restored.m
	r.entries = append(r.entries, make([]fsm.Entry, restored.index)...) // keeps the indexes and the nonces unique
	r.undecided, r.lease = nil, hawser.LeaseID{}
	if len(r.commits) == 0 {
		r.start = 0 // only the commits record the start of their step
	}
	r.seen["restored"] += len(r.commits)
	r.takeOver()
}

// Claim: an archive with its increments has the step commits of a full archive, also after a purge. A
// machine that is restored from it answers repeats as the model of TestSteps_Model requires.
func TestArchive_StepModel(t *testing.T) {
	testutil.SkipUnderRace(t)
	r := newStepRun(t, rand.New(rand.NewPCG(testutil.Seed(t), 1)))
	backups := &chain{t: t, rng: r.rng}
	for n := 0; n < 400 || r.seen["restored"] == 0; n++ {
		if n == 5000 {
			t.Fatal("no restore has had a commit")
		}
		r.play()
		if n%10 == 0 {
			backups.backUp(r.m)
		}
		if n%130 == 129 {
			r.restore()
		}
	}
}

// commit commits a payment of the payer's step.
func (r *stepRun) commit(p payment) {
	r.t.Helper()
	paid := &stepTxn{id: r.must(r.newRequest(p)).Txn.ID}
	r.wantCode("voted", r.vote(paid, "shop"), hawser.CodeOK)
	r.wantCode("committed", r.vote(paid, p.from), hawser.CodeOK)
}

// saveStep ends the payer's step.
func (r *stepRun) saveStep() {
	s := newSave(agentID("payer"), "saved", "")
	s.Request, s.Fence = r.request(r.head("payer").Number), r.fence
	r.must(s)
}

// The payments of [withStepCommits].
var (
	byBank  = payment{from: "bank", amount: "1"}
	byPayer = payment{from: "payer", amount: "2"}
)

// withStepCommits returns a machine whose payer has begun a step at its version 2. The step has committed
// byBank, and then byPayer, which has created version 3.
func withStepCommits(t *testing.T) *stepRun {
	t.Helper()
	r := newStepRun(t, rand.New(rand.NewPCG(1, 1)))
	r.saveStep()
	r.commit(byBank)
	r.commit(byPayer)
	return r
}

// stepCommitsOf returns the step commits among encoded items.
func stepCommitsOf(t *testing.T, items [][]byte) (commits []*snapshot.StepCommit) {
	t.Helper()
	for _, encoded := range items {
		if c, ok := parsedItem(t, encoded).(*snapshot.StepCommit); ok {
			commits = append(commits, c)
		}
	}
	return commits
}

// Claim: an archive has no undecided attempt, and no commit of a deleted agent or of another selection. An
// archive of a prefix has no copies of cuts. Increments follow a delete and an undelete.
func TestArchive_StepSelection(t *testing.T) {
	r := withStepCommits(t)
	r.cut("cut", "payer")
	for selection, want := range map[[2]string]int{{"default", ""}: 4, {"default", "payer"}: 2, {"default", "pay"}: 0, {"other", ""}: 0} {
		if got := stepCommitsOf(t, exportedWork(t, r.m, selection[0], selection[1])); len(got) != want {
			t.Errorf("%q has %d step commits, want %d", selection, len(got), want)
		}
	}
	base := fullBackup(t, r.m)
	last, increments := base.Header().Position, [][]byte(nil)
	check := func(when string, want uint64) {
		t.Helper()
		full := fullBackup(t, r.m)
		last, increments = full.Header().Position, append(increments, incrementSince(t, r.m, last))
		sameItems(t, replayed(t, base, increments, increment.Selection{}), full, func(snapshot.Item) bool { return true })
		if got := full.Summary().StepCommits; got != want {
			t.Errorf("%s: %d step commits, want %d", when, got, want)
		}
	}
	r.must(r.newRequest(payment{from: "bank", amount: "undecided"}))
	check("with an undecided attempt", 4)
	r.must(&history.Delete{Agent: agentID("payer"), Request: r.request(3), Keep: true})
	check("after the delete", 2)
	r.must(&history.Undelete{Agent: agentID("payer")})
	check("after the undelete", 4)
}

// Claim: a chain stays restorable if a purge has rewritten only its archive, and an increment has only a
// commit of the purged agent.
func TestArchive_StepCommitOfPurgedAgent(t *testing.T) {
	r := newStepRun(t, rand.New(rand.NewPCG(1, 1)))
	paid := &stepTxn{id: r.must(r.newRequest(byBank)).Txn.ID}
	base := fullBackup(t, r.m)
	r.wantCode("voted", r.vote(paid, "shop"), hawser.CodeOK)
	r.wantCode("committed", r.vote(paid, "bank"), hawser.CodeOK)
	var purged bytes.Buffer
	must(base.Without(t.Context(), &purged, func(id hawser.AgentID) bool { return id.Name == "payer" }))
	a := replayed(t, opened(t, purged.Bytes()), [][]byte{incrementSince(t, r.m, base.Header().Position)}, increment.Selection{})
	if got := a.Summary().StepCommits; got != 0 {
		t.Errorf("%d step commits, want none", got)
	}
}

// Claim: level 10 keeps its formats and refuses the items of format 7. The upgrade ends the chain of
// increments.
func TestArchive_StepsUpgrade(t *testing.T) {
	m := newCrewMachine(t, table.Level10, "a")
	formats := func(a *snapshot.Archive) [2]int {
		return [2]int{a.Header().Format(), int(incrementSince(t, m.m, a.Header().Position)[9])}
	}
	old := fullBackup(t, m.m)
	if got := formats(old); got != [2]int{6, 103} {
		t.Errorf("formats %v at level 10, want 6 and 103", got)
	}
	m.must(&fsm.RaiseLevel{Level: table.Level11})
	current := fullBackup(t, m.m)
	if got := formats(current); got != [2]int{7, 104} {
		t.Errorf("formats %v at level 11, want 7 and 104", got)
	}
	if incrementSince(t, m.m, old.Header().Position) != nil {
		t.Error("an increment continues the archive of level 10")
	}
	i := newImporter(t, m.now)
	i.start()
	i.must(&fsm.RaiseLevel{Level: table.Level10})
	if err := i.apply(&history.ImportItems{Archive: i.name, Items: collected(current.Encoded())[:1]})[0].Err; !errors.Is(err, hawser.ErrCorrupt) {
		t.Errorf("the marker of format 7 at level 10: got %v, want corrupt", err)
	}
}

// restoreSave returns the save of a partial restore of the payer.
func (r *stepRun) restoreSave(to uint64, commits [][]byte) *history.Save {
	v := must(r.m.View())
	defer v.Close()
	s := newSave(agentID("payer"), "restored", "")
	s.Request, s.Force = r.request(must(v.Tx().Agent(s.Agent)).Head), true
	s.Restored, s.Commits = &history.RestoredFrom{Version: to}, commits
	return s
}

// Claim: after a partial restore, a step gets exactly the commits that it had made by the restored version,
// whether they are in the archive, in the agent or in the trash.
func TestRestore_StepCommits(t *testing.T) {
	later := payment{from: "bank", amount: "3"}
	sameStep := func(r *stepRun) { r.commit(later) }
	nextStep := func(r *stepRun) {
		r.saveStep()
		r.commit(later)
	}
	deleted := func(r *stepRun) {
		r.commit(later)
		r.must(&history.Delete{Agent: agentID("payer"), Request: r.request(3), Keep: true})
	}
	for name, tt := range map[string]struct {
		since       func(*stepRun)
		version, to uint64
		want        []payment
	}{
		"the step still runs":    {sameStep, 3, 3, []payment{byBank, byPayer, later}},
		"before its own commit":  {sameStep, 2, 2, []payment{byBank, later}},
		"before the step":        {sameStep, 1, 1, nil},
		"a later step runs":      {nextStep, 3, 3, []payment{byBank, byPayer}},
		"from another history":   {sameStep, 3, 0, []payment{byBank, byPayer}},
		"deleted":                {deleted, 3, 3, []payment{byBank, byPayer, later}},
		"deleted, before commit": {deleted, 2, 2, []payment{byBank, later}},
		"deleted, before step":   {deleted, 1, 1, nil},
	} {
		r := withStepCommits(t)
		var commits [][]byte
		for _, c := range stepCommitsOf(t, exportedWork(t, r.m, "", "")) {
			if c.BelongsTo(tt.version) {
				commits = append(commits, snapshot.AppendItem(nil, c))
			}
		}
		tt.since(r)
		r.must(r.restoreSave(tt.to, commits))
		fsm.CheckStore(t, r.m)
		fsm.CheckStore(t, restore(t, r.m).m)
		r.takeOver()
		var got []payment
		for _, p := range []payment{byBank, byPayer, later} {
			if r.must(r.newRequest(p)).Txn.Repeated {
				got = append(got, p)
			}
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: the step gets the commits %v, want %v", name, got, tt.want)
		}
	}
}

// Claim: a save accepts only well-formed commits of its own agent, and only in a restore.
func TestRestore_RefusesStepCommits(t *testing.T) {
	r := withStepCommits(t)
	changed := func(change func(*snapshot.StepCommit)) [][]byte {
		c := stepCommitsOf(t, exportedWork(t, r.m, "", ""))[0]
		change(c)
		return [][]byte{snapshot.AppendItem(nil, c)}
	}
	valid := changed(func(*snapshot.StepCommit) {})
	plain := r.restoreSave(3, valid)
	plain.Restored = nil
	for name, save := range map[string]*history.Save{
		"no restore":     plain,
		"no item":        r.restoreSave(3, [][]byte{{}}),
		"too many":       r.restoreSave(3, slices.Repeat(valid, step.MaxRestoredBytes/len(valid[0])+1)),
		"another agent":  r.restoreSave(3, changed(func(c *snapshot.StepCommit) { c.Agent = agentID("shop") })),
		"copy of a cut":  r.restoreSave(3, changed(func(c *snapshot.StepCommit) { c.Cut, c.Start = 1, 0 })),
		"without a vote": r.restoreSave(3, changed(func(c *snapshot.StepCommit) { c.Commit.Participants[0].Vote = 0 })),
	} {
		if err := r.try(save).Err; !errors.Is(err, hawser.ErrInvalid) {
			t.Errorf("%s: got %v, want invalid", name, err)
		}
	}
}
