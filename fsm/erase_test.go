// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"slices"
	"strconv"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/codec/delta"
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

// Claim: the data of a removed version also leaves the store if appends start from that version or
// from its neighbors, and the other versions are unchanged. Method: each version replaces the secret
// at the end of its base. The test tries every way to keep, remove or prune the older versions.
func TestErase_WithAppends(t *testing.T) {
	testutil.SkipUnderRace(t)
	bases := []uint64{2: 1, 3: 2, 4: 3, 5: 2, 6: 5, 7: 5}
	const older, fates = 5, 3 * 3 * 3 * 3 * 3
	d := newDriver(t)
	d.must(&RaiseLevel{Level: table.Level4})
	for fate := range fates {
		a := newAppendTester(t, d, strconv.Itoa(fate))
		for _, base := range bases[2:] {
			a.add(base)
		}
		var removed []uint64
		for n, rest := uint64(1), fate; n <= older; n, rest = n+1, rest/3 {
			switch rest % 3 {
			case 1:
				removed = append(removed, n)
			case 2:
				a.d.must(&history.Prune{Agent: a.id, Ranges: []history.NumberRange{{From: n, To: n}}})
				a.states[n] = nil
			}
		}
		if len(removed) > 0 {
			a.removeAndCheck(removed...)
		}
	}
	CheckStore(t, d.m)
}

// A removed version is erased even if its neighbor in the segment has a distant version number.
// That happens when a save appends to a much older version.
func TestErase_DistantNeighbor(t *testing.T) {
	d := newDriver(t)
	d.must(&RaiseLevel{Level: table.Level4})
	a := newAppendTester(t, d, "a")
	a.add(1)
	for range 300 {
		a.add(1)
	}
	a.add(2)
	a.removeAndCheck(2)
	CheckStore(t, d.m)
}

// appendTester saves states that consist of a common prefix and a secret.
type appendTester struct {
	t      *testing.T
	d      *driver
	id     hawser.AgentID
	states [][]byte // indexed by version number; nil for a pruned version
}

const commonSize, secretSize = 300, 60

func newAppendTester(t *testing.T, d *driver, name string) *appendTester {
	t.Helper()
	state := randomBytes(commonSize + secretSize)
	a := &appendTester{t: t, d: d, id: hawser.AgentID{Namespace: "default", Name: name}, states: [][]byte{nil, state}}
	a.d.must(&history.Save{Agent: a.id, Request: history.Request{Nonce: hawser.NewNonce()}, SHA256: sha256.Sum256(state), Content: record.EncodeKeyframe(state)})
	return a
}

// add saves a new version as an append to the version with the number base. The new state has a new
// random secret in place of the secret at the end of that version.
func (a *appendTester) add(base uint64) {
	state := slices.Concat(a.states[base][:commonSize], randomBytes(secretSize))
	data := delta.EncodeAppend(commonSize+secretSize, commonSize, state[commonSize:])
	a.d.must(&history.Save{
		Agent: a.id, Request: history.Request{Nonce: hawser.NewNonce(), Seen: uint64(len(a.states) - 1)}, SHA256: sha256.Sum256(state), Size: uint64(len(state)),
		Base: &history.Base{Number: base, SHA256: sha256.Sum256(a.states[base])}, Appends: true,
		Content: record.Content{Kind: record.Delta, Encoding: record.Raw, Size: uint64(len(data)), CRC32C: record.Checksum(data), Data: data},
	})
	a.states = append(a.states, state)
}

// removeAndCheck removes versions, erases them as the garbage collector does, and checks the store.
func (a *appendTester) removeAndCheck(removed ...uint64) {
	t := a.t
	t.Helper()
	a.d.must(&history.Remove{Agent: a.id, Numbers: removed})
	for erasures(t, a.d) {
	}
	v, err := a.d.m.View()
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	stored := allValues(t, v)
	for n, want := range a.states {
		switch {
		case want == nil:
		case slices.Contains(removed, uint64(n)):
			if bytes.Contains(stored, want[commonSize+10:commonSize+50]) {
				t.Errorf("after the removal of %v, the secret of version %d is still stored", removed, n)
			}
		default:
			if _, state, err := v.Materialise(a.id, uint64(n)); err != nil || !bytes.Equal(state, want) {
				t.Errorf("after the removal of %v, version %d has changed: %v", removed, n, err)
			}
		}
	}
}

// Erasing a version never produces a delta so long that clients and archives would reject it,
// however much the neighboring versions differ.
func TestErase_LongDelta(t *testing.T) {
	testutil.Long(t)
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

// erasures applies the first pending erasure of a removed version's data, as the garbage collector
// does. It reports whether any erasure was pending.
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
	for _, e := range list[:min(len(list), 1)] { // apply only the first erasure, because applying it can invalidate the others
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
