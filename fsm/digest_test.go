// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"bytes"
	"math/rand/v2"
	"path/filepath"
	"testing"

	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/internal/storage/engine"
)

// Claim: if one replica has a corrupt record, its digest diverges as soon as a command's writes
// depend on that record, and stays different across restarts. Until then the digests agree, because
// they cover writes and not data at rest.
func TestCheckDigest_ShowsADifference(t *testing.T) {
	a, b := agentID("a"), agentID("b")
	dirs := [2]string{filepath.Join(t.TempDir(), "one"), filepath.Join(t.TempDir(), "two")}
	var at [2]fsm.Marks
	var said [2][]fsm.Applied
	apply := func(entries ...fsm.Entry) {
		t.Helper()
		for i, dir := range dirs {
			m := open(t, dir, fsm.Options{})
			out, err := m.Apply(entries)
			if err != nil {
				t.Fatal(err)
			}
			said[i] = out
			if at[i], err = m.Marks(); err != nil {
				t.Fatal(err)
			}
			if err := m.Close(); err != nil {
				t.Fatal(err)
			}
		}
	}
	equal := func() bool { return at[0].Applied == at[1].Applied }

	first := newSave(a, "state", "1")
	first.Schema = "first"
	apply(command(1, 1, first), command(2, 1, &fsm.CheckDigest{}))
	if !equal() || at[0].Checked != (fsm.Mark{Index: 2, Digest: at[0].Applied.Digest}) || said[0][1].Digest != at[0].Applied.Digest {
		t.Fatalf("replicas of one log: %+v and %+v, applied %+v", at[0], at[1], said[0])
	}
	alterValues(t, dirs[1], []byte("first"), []byte("fIrst"))
	apply(command(3, 1, newSave(b, "elsewhere", "2")))
	if !equal() {
		t.Fatal("a record that nothing depended on changed the digest")
	}
	apply(command(4, 1, &history.Fork{Agent: agentID("c"), Request: history.Request{Nonce: nonce("3")}, Source: a}))
	if equal() {
		t.Fatal("a fork of what was altered did not show")
	}
	before := at
	apply(command(5, 2, &fsm.CheckDigest{Mark: before[0].Checked}))
	if equal() || at[0].Checked.Digest == at[1].Checked.Digest || at[0].Checked.Index != 5 || at[1].Checked.Index != 5 {
		t.Errorf("later: %+v and %+v", at[0], at[1])
	}
}

// alterValues replaces some bytes in every value of a machine that is closed.
func alterValues(t *testing.T, dir string, from, to []byte) {
	t.Helper()
	_, db, err := engine.OpenStoreDir(dir, engine.Options{})
	if err != nil {
		t.Fatal(err)
	}
	it, err := db.Iter([]byte{0}, []byte{0xff})
	if err != nil {
		t.Fatal(err)
	}
	batch := db.NewBatch()
	altered := 0
	for it.Next() {
		if value := it.Value(); bytes.Contains(value, from) {
			batch.Set(bytes.Clone(it.Key()), bytes.ReplaceAll(value, from, to))
			altered++
		}
	}
	if err := it.Close(); err != nil {
		t.Fatal(err)
	}
	if altered == 0 {
		t.Fatal("nothing to alter")
	}
	if err := batch.Commit(); err != nil {
		t.Fatal(err)
	}
	if err := db.Flush(); err != nil {
		t.Fatal(err)
	}
	if err := db.Discard(); err != nil {
		t.Fatal(err)
	}
}

// A fixed level 1 log must always produce the same digest. If two versions of Hawser wrote
// different data for the same entry, the digest check would stop replicas (ADR 0019). If this test
// fails, and neither the log generator nor the compression library has changed, your change needs a
// feature level.
func TestCheckDigest_SameEntriesSameWrites(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	r := newReplica(t, rng, newGenerator(t, rng).log(400), nil)
	for r.next < len(r.log) {
		r.apply(8)
	}
	const want = 0x6e6207212d966f1
	if got := r.digest().marks.Applied.Digest; got != want {
		t.Errorf("the digest is %#x, and was %#x", got, uint64(want))
	}
}
