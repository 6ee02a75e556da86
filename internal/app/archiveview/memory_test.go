// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package archiveview

import (
	"bytes"
	"errors"
	"fmt"
	"iter"
	"runtime"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/snapshot"
)

// Claim: the lists of an archive with a million agents and half a million decisions need little more
// memory than the cache of frames.
func TestView_BoundedMemory(t *testing.T) {
	testutil.Long(t)
	const agents, decisions = 1_000_000, 500_000
	var file bytes.Buffer
	w, err := snapshot.NewWriter(&file, snapshot.Header{CreatedAt: time.Unix(1, 0), Work: true})
	err = errors.Join(err, w.Append(&snapshot.TxnLogMarker{}))
	for n := 0; err == nil && n < agents; n++ {
		err = w.Append(&snapshot.Agent{ID: hawser.AgentID{Namespace: "default", Name: fmt.Sprintf("%07d/a", n)}, Head: 1, Floor: 1})
	}
	for n := uint64(1); err == nil && n <= decisions; n++ {
		err = w.Append(&snapshot.Decision{
			ID: hawser.TxnID{Namespace: "default", ID: fmt.Sprint(n)}, State: hawser.TxnAborted, BegunAt: n, DecidedAt: n + 1,
		})
	}
	if err := errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
	a, err := snapshot.Open(bytes.NewReader(file.Bytes()), int64(file.Len()))
	if err != nil {
		t.Fatal(err)
	}
	checkMemory(t, Of(a).Agents(t.Context(), "default", "", true), agents)
	checkMemory(t, Of(a).Sizes(t.Context(), "", "", 1), agents)
	checkMemory(t, Of(a).TxnLog(t.Context(), "default", TxnFilter{}), decisions)
	checkMemory(t, Of(a).Records(t.Context(), false), 2+agents+decisions)
}

func checkMemory[T any](t *testing.T, list iter.Seq2[T, error], length int) {
	t.Helper()
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	before, growth, n := heap(), int64(0), 0
	for _, err := range list {
		if err != nil {
			t.Fatal(err)
		}
		if n++; n%100_000 == 0 {
			growth = max(growth, heap()-before)
		}
	}
	t.Logf("%T: the heap grew by %d KiB", *new(T), growth>>10)
	if n != length || growth > 32<<20 {
		t.Errorf("listed %d of %d items with %d bytes", n, length, growth)
	}
}
