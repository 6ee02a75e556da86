// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/testutil"
)

// Claim: applying a save does not exceed the costs recorded in testdata: keys and bytes written to
// the engine, allocations, and log bytes.
func TestCosts(t *testing.T) {
	testutil.SkipUnderRace(t)
	m := open(t, "state", fsm.Options{FS: vfs.NewMem()})
	base := bytes.Repeat([]byte("0123456789abcdef"), 64)
	changed := bytes.Clone(base)
	copy(changed[500:], "another!")
	delta, ok := record.EncodeDelta(base, changed)
	if !ok {
		t.Fatal("no delta")
	}
	whole := record.Content{Kind: record.Keyframe, Encoding: record.Raw, Size: uint64(len(base)), CRC32C: record.Checksum(base), Data: base}
	number := uint64(0)
	entry := func(content record.Content) fsm.Entry {
		save := &history.Save{Agent: agentID("crew/a"), Request: history.Request{Seen: number}, Instance: "i-1", Content: content}
		if content.Kind == record.Delta {
			save.Base = &history.Base{Number: number}
		}
		number++
		binary.BigEndian.PutUint64(save.Request.Nonce[:], number)
		return command(1+number, int64(number), save)
	}
	apply := func(e fsm.Entry) {
		out, err := m.Apply([]fsm.Entry{e})
		if err == nil {
			err = out[0].Results[0].Err
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	apply(command(1, 1, &fsm.RaiseLevel{Level: fsm.MaxLevel}))
	for range 200 { // warm up, so that numbers and version records have their usual length
		apply(entry(whole))
	}
	now := map[string]int{}
	for _, work := range []struct {
		name    string
		content record.Content
	}{{"save of 1 KiB", whole}, {"save of a difference", delta}} {
		before := stored(t, m)
		e := entry(work.content)
		apply(e)
		keys, size := difference(before, stored(t, m))
		now[work.name+", bytes of the log"] = len(e.Data)
		now[work.name+", keys"] = keys
		now[work.name+", bytes of the engine"] = size
		now[work.name+", allocations"] = int(testing.AllocsPerRun(40, func() { apply(entry(work.content)) }))
	}
	testutil.CheckCosts(t, "testdata/costs.txt", now)
}

// stored returns all keys and values in the machine's store.
func stored(t testing.TB, m *fsm.Machine) map[string]string {
	t.Helper()
	v, err := m.View()
	if err != nil {
		t.Fatal(err)
	}
	it, err := v.Snap.Iter([]byte{0}, []byte{0xff})
	if err != nil {
		t.Fatal(err)
	}
	all := map[string]string{}
	for it.Next() {
		all[string(it.Key())] = string(it.Value())
	}
	if err := errors.Join(it.Close(), v.Close()); err != nil {
		t.Fatal(err)
	}
	return all
}

// difference returns the number of keys that were set or removed between two states, and the size
// of those changes in bytes.
func difference(before, after map[string]string) (keys, size int) {
	for key, value := range after {
		if old, ok := before[key]; !ok || old != value {
			keys++
			size += len(key) + len(value)
		}
	}
	for key := range before {
		if _, ok := after[key]; !ok {
			keys++
			size += len(key)
		}
	}
	return keys, size
}
