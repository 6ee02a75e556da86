// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/storage/engine"
)

// forkedChain saves a chain through two forks and a rollback, and returns its places. The first segment
// needs two range reads, and the second is too short for one. Both continue after the part in the chain.
func forkedChain(t *testing.T, s *changer) []table.Place {
	t.Helper()
	grow := func(name string, head, n uint64, state []byte, step int) []byte {
		for i := range n {
			next := slices.Concat(state, s.state(step))
			s.save(name, head+i, state, next)
			state = next
		}
		return state
	}
	fork := func(name, source string, number uint64) {
		s.apply(&history.Fork{Agent: agentID(name), Source: agentID(source), Number: number, Request: history.Request{Nonce: nonce(name)}})
	}
	state := s.state(120 << 10)
	s.save("a", 0, nil, state)
	state = grow("a", 1, 6, state, 50<<10)
	grow("a", 7, 2, state, 20)
	fork("b", "a", 7)
	state = grow("b", 1, 2, state, 20)
	grow("b", 3, 2, state, 20)
	s.apply(&history.Rollback{Agent: agentID("b"), Number: 3, Request: history.Request{Nonce: nonce("back"), Seen: 5}})
	fork("c", "b", 6)
	grow("c", 1, 4, state, 20)
	s.apply(&history.Remove{Agent: agentID("c"), Numbers: []uint64{2, 3}})
	v := must(s.m.View())
	defer v.Close()
	_, path, err := v.Path(agentID("c"), 0)
	if err != nil || len(path.Places) != 13 || path.Places[12].Segment != 3 {
		t.Fatalf("the chain is %v: %v", path.Places, err)
	}
	return path.Places
}

// compareReads checks that ReadContents and ContentAt return the same contents and error, and returns that error.
func compareReads(t *testing.T, v *history.View, places []table.Place) (failure error) {
	t.Helper()
	var got, want []record.Content
	var gotErr error
	for c, err := range v.ReadContents(places) {
		got, gotErr = append(got, c), err
	}
	for i := 0; i < len(places) && failure == nil; i++ {
		c, _, err := v.ContentAt(places[i].Segment, places[i].Position)
		want, failure = append(want, c), err
	}
	if !reflect.DeepEqual(got, want) || fmt.Sprint(gotErr) != fmt.Sprint(failure) {
		t.Errorf("%v: got %d contents and %v, which differ from %d contents and %v", places, len(got), gotErr, len(want), failure)
	}
	return failure
}

// Claim: range reads return the same contents as single lookups, from any start in a chain. If any one
// content is missing or damaged, they return the contents before it, and then the same error.
func TestView_ReadContents(t *testing.T) {
	fs := vfs.NewMem()
	s := newChanger(t, smallEngine(fs))
	places := forkedChain(t, s)
	if err := s.m.Close(); err != nil {
		t.Fatal(err)
	}
	_, db, err := engine.OpenStoreDir("state", engine.Options{FS: fs})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Discard()
	readWith := func(key, value []byte, from int) error {
		batch := db.NewBatch()
		if batch.Delete(key); value != nil {
			batch.Set(key, value)
		}
		if err := batch.Commit(); err != nil {
			t.Fatal(err)
		}
		v := &history.View{Snap: must(db.Snapshot()), State: table.State{Level: fsm.MaxLevel}}
		defer v.Snap.Close()
		return compareReads(t, v, places[from:])
	}
	for i, at := range places {
		key := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64([]byte{table.PrefixSegment}, at.Segment), at.Position)
		intact, ok, err := db.Get(key)
		if !ok {
			t.Fatalf("%v is missing: %v", at, err)
		}
		for name, value := range map[string][]byte{"missing": nil, "empty": {}, "truncated": intact[:len(intact)-1]} {
			if err := readWith(key, value, 0); !errors.Is(err, hawser.ErrCorrupt) {
				t.Errorf("%v is %s: got %v", at, name, err)
			}
		}
		if err := readWith(key, intact, i); err != nil {
			t.Errorf("from %v: %v", at, err)
		}
	}
}
