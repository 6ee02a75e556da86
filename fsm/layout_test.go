// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/halt"
)

// firstSaves returns a save for each of the agents from..to-1.
func firstSaves(from, to int) (saves []fsm.Command) {
	for i := from; i < to; i++ {
		saves = append(saves, newSave(agentID(fmt.Sprint("crew/", i)), fmt.Sprint("state ", i), fmt.Sprint(i)))
	}
	return saves
}

// Claim: at feature level 3, each save writes three keys. Each log entry adds one key for its
// events, unless it has very many. Each Apply call adds one key for the machine's own record.
func TestLayout_Keys(t *testing.T) {
	i := newImporter(t, 1)
	i.must(&fsm.RaiseLevel{Level: table.Level3})
	before := stored(t, i.m)
	i.apply(firstSaves(0, 50)...)
	if keys, _ := difference(before, stored(t, i.m)); keys != 3*50+2 {
		t.Errorf("50 saves changed %d keys", keys)
	}
	checkArchive(t, i.m)
	i.apply(firstSaves(50, 1050)...)
	if values := fsm.CountKeys(t, i.m)[table.PrefixEvent]; values != 1+2 {
		t.Errorf("the events of 50 and of 1,000 saves have %d keys", values)
	}
}

// Claim: storing the events of several revisions under one key does not change how they are listed
// or trimmed, even within the entry that created them. The stored bytes do not depend on batching.
// Method: the test applies one log at level 2, and again with the level raised within an entry. It
// applies each log both entry by entry and all at once.
func TestLayout_SharedEvents(t *testing.T) {
	trim := func(before hawser.Revision) []fsm.Command { return []fsm.Command{&fsm.TrimEvents{Before: before}} }
	logAt := func(level uint32) (log []fsm.Entry) {
		for i, commands := range [][]fsm.Command{
			append(append(firstSaves(0, 3), &fsm.RaiseLevel{Level: level}), firstSaves(3, 10)...),
			firstSaves(10, 20), trim(3), trim(6), trim(11), trim(15),
			append(firstSaves(20, 30), trim(31)...),
			append(append(firstSaves(30, 40), trim(35)...), firstSaves(40, 50)...),
		} {
			log = append(log, command(uint64(i+1), int64(i+1), commands...))
		}
		return log
	}
	seen := func(m *fsm.Machine, e fsm.Entry) (all []any) {
		out, err := m.Apply([]fsm.Entry{e})
		if err != nil {
			t.Fatal(err)
		}
		fsm.CheckStore(t, m)
		v, err := m.View()
		if err != nil {
			t.Fatal(err)
		}
		defer v.Close()
		for n := range uint64(52) {
			events, err1 := v.Events(hawser.Revision(n), 4)
			before, err2 := v.EventsToTrim(n, table.Unix(0))
			if err := errors.Join(err1, err2); err != nil {
				t.Fatal(err)
			}
			all = append(all, events, before)
		}
		return append(all, out[0].Results)
	}
	machine := func() *fsm.Machine { return open(t, "state", smallEngine(vfs.NewMem())) }
	apart, shared, atOnce, log := machine(), machine(), machine(), logAt(table.Level3)
	for i, e := range logAt(table.Level2) {
		if got, want := seen(shared, log[i]), seen(apart, e); !reflect.DeepEqual(got, want) {
			t.Fatalf("after entry %d:\n%+v\nat level 2:\n%+v", e.Index, got, want)
		}
	}
	if _, err := atOnce.Apply(log); err != nil {
		t.Fatal(err)
	}
	if !maps.Equal(stored(t, shared), stored(t, atOnce)) {
		t.Error("the stored bytes depend on the deliveries")
	}
	if values := fsm.CountKeys(t, shared)[table.PrefixEvent]; values != 2 {
		t.Errorf("%d keys of events are left", values)
	}
}

// Claim: corruption of a keyframe that has no segment record does not change the results of
// commands. The keyframe can be repaired only while its version exists.
func TestLayout_DamagedLoneKeyframe(t *testing.T) {
	fs, ids := vfs.NewMem(), []hawser.AgentID{agentID("alone"), agentID("forked"), agentID("pruned")}
	var savers [2]*saver
	for i := range savers {
		savers[i] = newSaver(t, open(t, fmt.Sprint(i), smallEngine(fs)))
		savers[i].apply(&fsm.RaiseLevel{Level: table.Level3})
		for _, id := range ids {
			savers[i].history(id, 1)
		}
	}
	sound, damaged := savers[0], savers[1]
	if err := damaged.m.Close(); err != nil {
		t.Fatal(err)
	}
	alter(t, fs, "1", func(key, _ []byte) []byte {
		if key[0] != table.PrefixSegment {
			return nil
		}
		return []byte("no content")
	})
	damaged.m = open(t, "1", smallEngine(fs))
	v, err := sound.m.View()
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	content, _, err := v.ContentAt(3, 0)
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range savers {
		for _, c := range []fsm.Command{
			&history.Fork{Agent: agentID("fork"), Source: ids[1]}, newSave(ids[2], "other", "other"),
			&history.Prune{Agent: ids[2], Ranges: []history.NumberRange{{From: 1, To: 1}}},
		} {
			if res := s.apply(c); res.Err != nil {
				t.Fatal(res.Err)
			}
		}
	}
	late := history.Repair{Version: hawser.VersionRef{Agent: ids[2], Number: 1}, Segment: 3, Content: content}
	if err := damaged.m.Repair(late); !errors.Is(err, hawser.ErrConflict) {
		t.Errorf("repair of a version that is gone: %v", err)
	}
	for _, id := range ids[:2] {
		if _, bad, _ := verify(t, damaged.m, id, 0, 0); len(bad) != 1 {
			t.Errorf("%s: bad %v", id, bad)
		}
		repairFrom(t, damaged.m, sound.m, id)
	}
	if !maps.Equal(stored(t, sound.m), stored(t, damaged.m)) {
		t.Error("the replicas differ after the repair")
	}
}

// A store at feature level 3 opens and keeps working even if it still has the machine's log
// position and state in two separate records. A level 2 binary rejects a store that has them in one
// record, because of the store's feature level.
func TestLayout_RecordOfTheMachine(t *testing.T) {
	fs := vfs.NewMem()
	s := newSaver(t, open(t, "state", smallEngine(fs)))
	s.apply(&fsm.RaiseLevel{Level: table.Level3})
	s.history(agentID("a"), 2)
	v, err := s.m.View()
	if err != nil {
		t.Fatal(err)
	}
	info, state := v.Info(), table.Encode(nil, &v.State)
	older := smallEngine(fs)
	older.MaxLevel = table.Level2
	if err := errors.Join(v.Close(), s.m.Close()); err != nil {
		t.Fatal(err)
	}
	if _, err := fsm.Open("state", older); reasonOf(err) != halt.Level {
		t.Fatalf("a binary of level 2: %v", err)
	}
	alter(t, fs, "state", func(key, value []byte) []byte {
		return map[string][]byte{"mstate": state, "mapplied": bytes.TrimSuffix(value, state)}[string(key)]
	})
	if s.m = open(t, "state", smallEngine(fs)); s.m.Info() != info {
		t.Fatalf("opened as %+v, was %+v", s.m.Info(), info)
	}
	fsm.CheckStore(t, s.m)
	s.history(agentID("b"), 2)
	fsm.CheckStore(t, s.m)
}
