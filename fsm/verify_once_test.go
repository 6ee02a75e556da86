// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"crypto/sha256"
	"math/rand/v2"
	"runtime"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/testutil"
)

// Versions with the same content are rebuilt once, and a large state that is not the base of
// another version is never fully in memory.
func TestView_VerifyRebuildsOnce(t *testing.T) {
	testutil.Long(t)
	testutil.SkipUnderRace(t)
	m := open(t, "state", smallEngine(vfs.NewMem()))
	s, id := newSaver(t, m), agentID("a")
	state := make([]byte, 200*record.PartSize)
	_, _ = rand.NewChaCha8([32]byte{}).Read(state)
	content := s.upload(1, record.EncodeKeyframe(state))
	res := s.apply(&history.Save{Agent: id, SHA256: sha256.Sum256(state), Size: uint64(len(state)), Content: content})
	for range 60 {
		if res.Err != nil {
			t.Fatal(res.Err)
		}
		s.saved(id, state, res)
		res = s.apply(&history.Rollback{Agent: id, Request: s.request(id), Number: 1})
	}
	v, err := m.View()
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	var before, after runtime.MemStats
	versions, bytes := 0, int64(0)
	largest := uint64(0)
	runtime.GC()
	runtime.ReadMemStats(&before)
	if _, err := v.Verify(id, 0, 0, func(found history.Verdict) bool {
		versions++
		bytes += found.Bytes
		runtime.GC()
		runtime.ReadMemStats(&after)
		largest = max(largest, after.HeapAlloc)
		return found.Err == nil
	}); err != nil || versions != 61 {
		t.Fatalf("%d versions are good, %v", versions, err)
	}
	if most := int64(5 * len(state) / 2); bytes > most {
		t.Errorf("%d bytes were read and rebuilt, want at most %d", bytes, most)
	}
	// Compression buffers come from pools, which the race detector empties at random.
	if more := int64(largest) - int64(before.HeapAlloc); more > 9*int64(len(state))/4 {
		t.Errorf("%d bytes of memory are held for a state of %d", more, len(state))
	}
}
