// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history_test

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/codec/record"
)

var id = hawser.AgentID{Namespace: "default", Name: "a"}

// saved returns a machine that holds n versions of one agent, and a function that applies a command
// to the machine.
func saved(t *testing.T, n uint64) (*fsm.Machine, func(fsm.Command) table.Result) {
	t.Helper()
	m, err := fsm.Open(t.TempDir(), fsm.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = m.Close() })
	index := uint64(0)
	apply := func(c fsm.Command) table.Result {
		t.Helper()
		index++
		batch := fsm.AppendBatch(nil, fsm.BatchID{}, int64(index), [][]byte{fsm.AppendCommand(nil, c)})
		out, err := m.Apply([]fsm.Entry{{Index: index, Term: 1, Kind: fsm.EntryCommand, Data: batch}})
		if err != nil || out[0].Results[0].Err != nil {
			t.Fatal(err, out)
		}
		return out[0].Results[0]
	}
	state := make([]byte, 2000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(state)
	for number := range n {
		next := slices.Clone(state)
		binary.BigEndian.PutUint64(next[100:], number+1)
		c := &history.Save{
			Agent: id, Request: history.Request{Nonce: hawser.Nonce{byte(number), 1}, Seen: number}, SHA256: sha256.Sum256(next), Size: uint64(len(next)),
			Content: record.EncodeKeyframe(next),
		}
		if delta, ok := record.EncodeDelta(state, next); ok && number%50 != 0 {
			c.Base, c.Content = &history.Base{Number: number, SHA256: sha256.Sum256(state)}, delta
		}
		apply(c)
		state = next
	}
	return m, apply
}

// With any read limit, the pages of Rewrites add up to the result of a single full scan.
func TestView_RewritesInPages(t *testing.T) {
	m, apply := saved(t, 200)
	var ranges []history.NumberRange
	for n := uint64(1); n < 200; n += 10 {
		ranges = append(ranges, history.NumberRange{From: n, To: n + 8})
	}
	apply(&history.Prune{Agent: id, Ranges: ranges})
	v, err := m.View()
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	want, next, err := v.Rewrites(id, 0)
	if err != nil || next != 0 || len(want) < 2 {
		t.Fatalf("%d rewrites, next %d, %v", len(want), next, err)
	}
	for _, reads := range []int{1, 3, 7} {
		var got []history.Rewrite
		pages := 0
		for before, more := uint64(0), true; more; pages++ {
			list, next, err := history.RewritesWith(&v.View, id, before, reads)
			if err != nil {
				t.Fatal(err)
			}
			got = append(list, got...)
			before, more = next, next != 0
		}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%d at a time: %+v, want %+v", reads, got, want)
		}
		if pages < 20/reads {
			t.Errorf("%d at a time: %d pages", reads, pages)
		}
	}
}

// Impact stays within its read limit, reports truncation, returns a correct partial result, and
// stops when its context ends.
func TestView_ImpactBounds(t *testing.T) {
	m, _ := saved(t, 100)
	v, err := m.View()
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	ref := hawser.VersionRef{Agent: id, Number: 10}
	for reads, last := range map[int]uint64{1: 0, 20: 29, 90: 99, 91: 100, 1000: 100} {
		affected, truncated, err := history.ImpactWith(t.Context(), &v.View, ref, reads)
		if err != nil || truncated != (last < 100) {
			t.Fatalf("%d reads: truncated %v, %v", reads, truncated, err)
		}
		var got []uint64
		if len(affected) > 0 {
			got = affected[0].Versions
		}
		if n := uint64(len(got)); n != max(last, 10)-10 || n > 0 && (got[0] != 11 || got[n-1] != last) {
			t.Errorf("%d reads: %v, want 11 to %d", reads, got, last)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, _, err := v.Impact(ctx, ref, 0); !errors.Is(err, context.Canceled) {
		t.Errorf("after its context: %v", err)
	}
}
