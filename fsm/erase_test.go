// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"slices"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/testutil"
)

// Claim: after garbage collection, no data of a removed version remains in the store, wherever the
// version was in its delta chain. The other versions are unchanged. Method: each version contains a
// unique secret, and the test searches the store for it.
func TestErase_LeavesNothing(t *testing.T) {
	const versions = 12
	id := hawser.AgentID{Namespace: "default", Name: "a"}
	for name, removed := range map[string][]uint64{
		"the first": {1}, "one within": {5}, "a run": {4, 5, 6}, "every second": {2, 4, 6, 8, 10}, "all but the head": {1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDriver(t)
			d.must(&RaiseLevel{Level: table.Level2})
			common := randomBytes(3000)
			secrets, states := make([][]byte, versions+1), make([][]byte, versions+1)
			for n := uint64(1); n <= versions; n++ {
				secrets[n] = randomBytes(60)
				states[n] = slices.Concat(common, secrets[n])
				s := &history.Save{Agent: id, Request: history.Request{Nonce: hawser.NewNonce(), Seen: n - 1}, SHA256: sha256.Sum256(states[n]), Size: 3060}
				if s.Content = record.EncodeKeyframe(states[n]); n > 1 {
					s.Base = &history.Base{Number: n - 1, SHA256: sha256.Sum256(states[n-1])}
					s.Content, _ = record.EncodeDelta(states[n-1], states[n])
				}
				d.must(s)
			}
			d.must(&history.Remove{Agent: id, Numbers: removed})
			for erasures(t, d) {
			}
			CheckStore(t, d.m)
			v, err := d.m.View()
			if err != nil {
				t.Fatal(err)
			}
			defer v.Close()
			stored := allValues(t, v)
			for n := uint64(1); n <= versions; n++ {
				gone := slices.Contains(removed, n)
				if _, state, err := v.Materialise(id, n); gone != (hawser.CodeOf(err) == hawser.CodeVersionGone) || !gone && !bytes.Equal(state, states[n]) {
					t.Errorf("version %d: %v", n, err)
				}
				inner := secrets[n][10:50] // search for the middle of the secret, because a delta may omit end bytes that match by chance
				if found := bytes.Contains(stored, inner); found == gone {
					t.Errorf("version %d: removed %t, and its secret is stored: %t", n, gone, found)
				}
			}
		})
	}
}

// Erasing a version never produces a delta so long that clients and archives would reject it,
// however much the neighboring versions differ.
func TestErase_LongDelta(t *testing.T) {
	testutil.Medium(t)
	id := hawser.AgentID{Namespace: "default", Name: "a"}
	d := newDriver(t)
	d.must(&RaiseLevel{Level: table.Level2})
	const changed = record.MaxDelta - 100
	state := randomBytes(3 * changed)
	save := func(n uint64, next []byte) {
		s := &history.Save{Agent: id, Request: history.Request{Nonce: hawser.NewNonce(), Seen: n - 1}, SHA256: sha256.Sum256(next), Size: uint64(len(next))}
		if s.Content = record.EncodeKeyframe(next); n > 1 {
			s.Base = &history.Base{Number: n - 1, SHA256: sha256.Sum256(state)}
			s.Content, _ = record.EncodeDelta(state, next)
		}
		var parts [][]byte
		if parts = record.PartsOf(s.Content.Data); len(parts) > 1 {
			s.Content.Upload, s.Content.Parts, s.Content.Data = [16]byte{byte(n)}, uint32(len(parts)), nil
			for i, data := range parts {
				d.must(&history.Part{Upload: s.Content.Upload, Index: uint32(i), CRC32C: record.Checksum(data), Data: data})
			}
		}
		d.must(s)
		state = next
	}
	save(1, state)
	save(2, slices.Concat(randomBytes(changed), state[changed:]))
	save(3, slices.Concat(state[:changed], randomBytes(changed), state[2*changed:]))
	d.must(&history.Remove{Agent: id, Numbers: []uint64{2}})
	v, err := d.m.View()
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	list, _, err := v.Erasures(table.Place{})
	if err != nil || len(list) != 1 {
		t.Fatalf("%v, %v", list, err)
	}
	if c, _, err := v.Erase(list[0]); !errors.Is(err, hawser.ErrTooLarge) {
		t.Errorf("%v, a delta of %d bytes", err, c.Content.Size)
	}
}

// erasures runs one erasure pass as the garbage collector does, and reports whether it found work.
func erasures(t *testing.T, d *driver) bool {
	t.Helper()
	v, err := d.m.View()
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	list, _, err := v.Erasures(table.Place{})
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range list {
		if e.Base == 0 {
			_, state, err := v.Materialise(e.Agent, e.Next)
			if err != nil {
				t.Fatal(err)
			}
			d.must(&history.Replace{Segment: e.Segment, Position: e.To, Stamp: e.Stamp, Content: record.EncodeKeyframe(state)})
			continue
		}
		c, _, err := v.Erase(e)
		if err != nil {
			t.Fatal(err)
		}
		d.must(c)
	}
	return len(list) > 0
}

func randomBytes(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.Read(b) // documented never to fail
	return b
}

func allValues(t *testing.T, v *View) (all []byte) {
	t.Helper()
	it, err := v.Snap.Iter([]byte{0}, []byte{0xff})
	if err != nil {
		t.Fatal(err)
	}
	for it.Next() {
		all = append(all, it.Value()...)
	}
	if err := it.Close(); err != nil {
		t.Fatal(err)
	}
	return all
}
