// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/effect"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/app/archiveview"
	"github.com/hawserdb/hawser/internal/increment"
	"github.com/hawserdb/hawser/snapshot"
)

// importAt returns a machine that has imported items at a feature level.
func importAt(t *testing.T, level uint32, revision hawser.Revision, items ...[]byte) *machine {
	t.Helper()
	i := newImporter(t, 1e9)
	i.revision = uint64(revision)
	i.start()
	i.must(&fsm.RaiseLevel{Level: level})
	i.must(&history.ImportItems{Archive: i.name, Items: items})
	i.must(i.end(items))
	return &machine{t: t, m: i.m, index: i.index}
}

// withFloor returns an empty machine whose agents start above a version number and an equal epoch.
func withFloor(t *testing.T, level uint32, floor uint64) *machine {
	t.Helper()
	return importAt(t, level, 1, snapshot.AppendItem(nil, &snapshot.Floor{Namespace: "default", Number: floor, Epoch: floor}))
}

// addFenceCases adds agents to a machine whose floor is 10. Only "claimed" and "worker" are fenced.
func addFenceCases(m *machine) {
	m.t.Helper()
	m.at(1, &claim.OpenLease{Lease: numbered(1), Instance: "i", TTL: time.Hour})
	acquire := func(name string) uint64 {
		return m.at(1, &claim.Acquire{Resource: claimOf(agentID(name)), Lease: numbered(1)})[0].Grant.Token
	}
	save := func(name string, fence uint64) {
		s := newSave(agentID(name), name, name)
		s.Request.Seen, s.Fence = 10, fence
		m.at(1, s)
	}
	save("plain", 0)
	save("claimed", 0)
	acquire("claimed")
	save("worker", acquire("worker"))
	save("unclaimed", acquire("unclaimed"))
	m.at(1, &claim.EndClaim{Agent: agentID("unclaimed"), Epoch: 11, Unclaim: true})
}

// wantFenced checks which agents are fenced after a restore of a. From level 8 on, the offline view of
// the archive must agree.
func wantFenced(t *testing.T, a *snapshot.Archive, level uint32, want ...string) {
	t.Helper()
	restored := importAt(t, level, a.Header().Revision, collected(a.Encoded())...).view()
	var got []string
	for _, offline := range collected(archiveview.Of(a).Agents(t.Context(), "", "", false)) {
		isFenced := must(restored.Agent(offline.ID)).Fenced
		if isFenced {
			got = append(got, offline.ID.Name)
		}
		if level >= table.Level8 && offline.Fenced != isFenced {
			t.Errorf("%s: fenced is %v in the archive, and %v after the restore", offline.ID, offline.Fenced, isFenced)
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("format %d at level %d: fenced %q, want %q", a.Header().Format(), level, got, want)
	}
}

// Claim: archives and chains keep each agent's fence at level 8, and allow its inference at level 7. A
// purge of the agent with the highest epoch changes no other fence.
func TestArchive_Fences(t *testing.T) {
	gone := func(id hawser.AgentID) bool { return id.Name == "unclaimed" }
	for level, want := range map[uint32][]string{table.Level7: {"claimed", "unclaimed", "worker"}, table.Level8: {"claimed", "worker"}} {
		m := withFloor(t, level, 10)
		base := fullBackup(t, m.m)
		addFenceCases(m)
		full, changes := fullBackup(t, m.m), incrementSince(t, m.m, base.Header().Position)
		wantFenced(t, full, table.Level8, want...)
		wantFenced(t, replayed(t, base, [][]byte{changes}, increment.Selection{}), table.Level8, want...)

		var purged, purgedChanges bytes.Buffer
		must(full.Without(t.Context(), &purged, gone))
		if err := increment.Without(&purgedChanges, must(increment.NewReader(bytes.NewReader(changes))), gone); err != nil {
			t.Fatal(err)
		}
		wantFenced(t, opened(t, purged.Bytes()), table.Level8, "claimed", "worker")
		wantFenced(t, replayed(t, base, [][]byte{purgedChanges.Bytes()}, increment.Selection{}), table.Level8, "claimed", "worker")
	}
}

// Claim: level 7 keeps its formats and its rule, and refuses a fence as older members do. The upgrade ends
// the chain of increments.
func TestArchive_FencesUpgrade(t *testing.T) {
	m := withFloor(t, table.Level7, 10)
	addFenceCases(m)
	old := fullBackup(t, m.m)
	wantFenced(t, old, table.Level7, "claimed", "plain", "unclaimed", "worker")
	formats := func(a *snapshot.Archive) [2]int {
		return [2]int{a.Header().Format(), int(incrementSince(t, m.m, a.Header().Position)[9])}
	}
	if got := formats(old); got != [2]int{5, 102} {
		t.Errorf("formats %v at level 7, want 5 and 102", got)
	}
	m.at(2, &fsm.RaiseLevel{Level: table.Level8})
	if got := formats(fullBackup(t, m.m)); got != [2]int{6, 103} {
		t.Errorf("formats %v at level 8, want 6 and 103", got)
	}
	if incrementSince(t, m.m, old.Header().Position) != nil {
		t.Error("an increment continues the archive of level 7")
	}
	for _, item := range []snapshot.Item{&snapshot.TxnLogMarker{Fences: true}, &snapshot.Agent{ID: agentID("a"), Head: 1, Fenced: true}} {
		i := newImporter(t, 1)
		i.start()
		i.must(&fsm.RaiseLevel{Level: table.Level7})
		err := i.apply(&history.ImportItems{Archive: i.name, Items: [][]byte{snapshot.AppendItem(nil, item)}})[0].Err
		if err == nil || !strings.Contains(err.Error(), "bytes follow it") {
			t.Errorf("%T at level 7: got %v, want the refusal of a trailing byte", item, err)
		}
	}
}

// Claim: after a partial restore under a new name, an effect that ended after the restored version is
// part of the next version, whatever the namespace's floor is.
func TestRestore_FirstVersionAboveAFloor(t *testing.T) {
	for _, floor := range []uint64{0, 10} {
		m, id := withFloor(t, fsm.MaxLevel, floor), agentID("copy")
		late := effect.Archived{ID: "late", State: hawser.EffectDone, Policy: hawser.OnUnknownAsk, Attempts: 1}
		journal := m.at(1, &history.RestoreJournal{Agent: id, Effects: []effect.Archived{late}})[0].Number
		first, second := newSave(id, "first", "first"), newSave(id, "second", "second")
		first.Request.Seen, second.Request.Seen = floor, floor+1
		first.Restored = &history.RestoredFrom{Journal: journal}
		var got []bool
		for _, save := range []*history.Save{first, second} {
			m.at(1, save)
			v := m.view()
			got = append(got, !must(v.Journals().Unsaved(&must(v.Tx().Agent(id)).AgentRecord)))
		}
		if want := []bool{false, true}; !slices.Equal(got, want) {
			t.Errorf("floor %d: the versions include the effect: %v, want %v", floor, got, want)
		}
	}
}
