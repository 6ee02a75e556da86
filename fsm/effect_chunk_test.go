// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/effect"
	"github.com/hawserdb/hawser/fsm/table"
)

// finishInPieces sends a result in pieces of random sizes, and repeats some of them.
func (r *effectRun) finishInPieces(id hawser.AgentID, call string, result []byte) {
	r.t.Helper()
	piece := *pieceOf(id, call, result, 0, 0, 0).Piece
	for from := 0; from < len(result); {
		to := min(from+64<<10+r.rng.IntN(192<<10+1), len(result))
		at := piece
		at.Offset = uint64(from)
		for range 1 + r.rng.IntN(2) {
			r.must(&effect.FinishEffect{Agent: id, End: effect.EffectEnd{ID: call, Result: result[from:to]}, Piece: &at})
		}
		from = to
	}
}

// wantResult fails unless the pieces of an effect's result add up to want.
func (r *effectRun) wantResult(id hawser.AgentID, call string, want []byte) {
	r.t.Helper()
	v := r.view()
	defer v.Close()
	for offset := 0; offset < len(want); {
		e, err := v.Journals().EffectFrom(id, call, uint64(offset))
		if err != nil || len(e.Result) == 0 || !bytes.HasPrefix(want[offset:], e.Result) || e.ResultSize != int64(len(want)) {
			r.t.Fatalf("%s: got %d wrong bytes of %d at offset %d, and %v", call, len(e.Result), e.ResultSize, offset, err)
		}
		offset += len(e.Result)
	}
}

// Claim: a result around the limits of a value and of a chunk survives an archive, recognizes a retry
// afterwards, and leaves nothing behind when it is evicted or forgotten.
func TestEffects_ChunkedResults(t *testing.T) {
	r := newEffectRun(t, table.Level11, openFullSize(t))
	id := agentID("a")
	r.save(id)
	data := make([]byte, hawser.MaxLongEffectResult)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	sizes := []int{1_000_000, 1_000_001, 1 << 20, 1<<20 + 1, 1<<20 + r.rng.IntN(1<<20)}
	for i, size := range sizes {
		r.must(beginOf(id, fmt.Sprint(i)))
		r.finishInPieces(id, fmt.Sprint(i), data[:size])
	}
	fsm.CheckStore(t, r.m)
	checkArchive(t, r.m)
	restored := restore(t, r.m)
	r.m, r.index = restored.m, restored.index
	for i, size := range sizes {
		r.wantResult(id, fmt.Sprint(i), data[:size])
		if res := r.apply(pieceOf(id, fmt.Sprint(i), data[:size], 0, 256<<10, 0)); !res.Repeated {
			t.Errorf("%d bytes: a retry got %v", size, res.Err)
		}
		if res := r.apply(pieceOf(id, fmt.Sprint(i), data[1:size+1], 0, 256<<10, 0)); !errors.Is(res.Err, hawser.ErrRequestMismatch) {
			t.Errorf("%d bytes: another result got %v, want a mismatch", size, res.Err)
		}
	}

	r.save(id)
	r.must(beginOf(id, "largest"))
	r.finishInPieces(id, "largest", data)
	r.must(beginOf(id, "next"))
	r.wantResult(id, "largest", data)
	if e, err := r.show(id, "4"); err != nil || !e.ResultGone {
		t.Errorf("a saved result was not evicted: %v", err)
	}
	r.save(id)
	if res := r.must(&effect.ForgetEffects{Agent: id, Version: r.agents[id].head}); res[0].Pruned != 6 {
		t.Errorf("got %d forgotten effects, want 6", res[0].Pruned)
	}
	fsm.CheckStore(t, r.m)
}

// Claim: a journal refuses pieces that cannot form a chunked result, and level 10 has no such results.
func TestEffects_ChunkedResultsAreChecked(t *testing.T) {
	r := newEffectRun(t, table.Level11, openFullSize(t))
	id, result := agentID("a"), make([]byte, 1<<20)
	r.save(id)
	r.must(beginOf(id, "e"))
	for from := uint64(0); from < 768<<10; from += 256 << 10 {
		r.must(pieceOf(id, "e", result, from, from+256<<10, 0))
	}
	damaged := pieceOf(id, "e", result, 768<<10, 1<<20, 0)
	damaged.End.Result = bytes.Repeat([]byte{1}, 256<<10)
	for name, piece := range map[string]*effect.FinishEffect{
		"a gap":         pieceOf(id, "e", result, 769<<10, 1<<20, 0),
		"a tiny piece":  pieceOf(id, "e", result, 768<<10, 769<<10, 0),
		"other content": damaged,
		"too large":     pieceOf(id, "e", make([]byte, hawser.MaxLongEffectResult+1), 0, 256<<10, 0),
	} {
		if res := r.apply(piece); !errors.Is(res.Err, hawser.ErrInvalid) {
			t.Errorf("%s: got %v, want invalid", name, res.Err)
		}
	}
	fsm.CheckStore(t, r.m)

	r = newEffectRun(t, table.Level10, openFullSize(t))
	r.save(id)
	r.must(beginOf(id, "e"), pieceOf(id, "e", result[:1_000_000], 0, 256<<10, 0))
	if res := r.apply(pieceOf(id, "e", result[:1_000_001], 0, 256<<10, 0)); !errors.Is(res.Err, hawser.ErrInvalid) {
		t.Errorf("level 10: got %v, want invalid", res.Err)
	}
}
