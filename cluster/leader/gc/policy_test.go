// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gc

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/internal/flowcontrol"
	"github.com/hawserdb/hawser/internal/storage/engine"
)

func TestShouldRewrite(t *testing.T) {
	const kib = 1 << 10
	for name, c := range map[string]struct {
		r        history.Rewrite
		keyframe int64
		idle     time.Duration
		want     bool
	}{
		"nothing dead":                      {history.Rewrite{Own: 10 * kib}, 10 * kib, time.Hour, false},
		"a delta before a large one":        {history.Rewrite{Dead: 50 * kib, Own: 2 * kib, Rest: 20 * kib}, 40 * kib, time.Hour, true},
		"keyframe dies, delta grows to one": {history.Rewrite{Dead: 40 * kib, Own: 2 * kib, Rest: 20 * kib}, 40 * kib, time.Hour, false},
		"little of much":                    {history.Rewrite{Dead: 44 * kib, Own: 2 * kib, Rest: 1000 * kib}, 40 * kib, time.Hour, false},
		"tiny segment":                      {history.Rewrite{Dead: 1500, Own: 100, Rest: 100}, 500, time.Hour, false},
		"growing, half a keyframe":          {history.Rewrite{Dead: 58 * kib, Own: 2 * kib, Rest: 20 * kib, Grows: true}, 40 * kib, 0, false},
		"growing, a keyframe":               {history.Rewrite{Dead: 78 * kib, Own: 2 * kib, Rest: 20 * kib, Grows: true}, 40 * kib, 0, true},
		"grew until a minute ago":           {history.Rewrite{Dead: 58 * kib, Own: 2 * kib, Rest: 20 * kib, Grows: true}, 40 * kib, time.Minute, true},
	} {
		if got := shouldRewrite(c.r, c.keyframe, c.idle); got != c.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}

// Claim: for an agent that saves forever and keeps its last ten versions, the saves and segment
// rewrites together write at most twice the saved bytes. Removed versions occupy at most about the
// size of one keyframe in the agent's segments.
func TestShouldRewrite_ContinuousSaves(t *testing.T) {
	const keyframe, delta, keep, chain = 20 << 10, 2 << 10, 10, 65
	var first, tip, saved, rewritten, worst int64 = 0, 0, keyframe, 0, 0
	for range 10_000 {
		if tip-first+1 == chain { // start a new segment; the old segment is freed when its last version is pruned
			first, tip = 0, 0
			saved += keyframe
			continue
		}
		tip++
		saved += delta
		oldest := tip - keep + 1
		if oldest <= first {
			continue
		}
		dead := keyframe + (oldest-first-1)*delta
		r := history.Rewrite{Dead: dead, Own: delta, Rest: (tip - oldest) * delta, Keyframe: keyframe, Grows: true}
		worst = max(worst, dead-keyframe)
		if shouldRewrite(r, keyframe, time.Second) {
			rewritten += keyframe
			first = oldest
		}
	}
	if rewritten == 0 || rewritten > saved || worst > keyframe {
		t.Errorf("%d bytes rewritten for %d saved, %d dead at worst", rewritten, saved, worst)
	}
}

// Claim: the janitor removes fewer versions per log entry, down to a limit, when entries take
// longer than the fastest entry did. Otherwise it removes more again. The pause between entries
// depends on their latency.
func TestPace(t *testing.T) {
	p := newPace(&flowcontrol.Pacer{})
	for range 100 {
		if pause := p.observe(3 * time.Millisecond); pause != 3*time.Millisecond {
			t.Fatalf("pause of %s", pause)
		}
	}
	if p.batchSize != maxBatchSize {
		t.Fatalf("%d numbers when nothing is in the way", p.batchSize)
	}
	if p.observe(20 * time.Millisecond); p.batchSize != maxBatchSize*3/4 {
		t.Fatalf("%d numbers after a slow entry", p.batchSize)
	}
	for range 20 {
		p.observe(time.Minute)
	}
	if p.batchSize != minBatchSize || p.observe(time.Minute) != maxPause {
		t.Fatalf("%d numbers after many", p.batchSize)
	}
	slow := newPace(&flowcontrol.Pacer{}) // a disk that is always slow must not shrink the batches
	for range 100 {
		slow.observe(50 * time.Millisecond)
	}
	if slow.batchSize != maxBatchSize {
		t.Errorf("%d numbers where every entry takes 50 ms", slow.batchSize)
	}
}

// Claim: a retention pass that is still running when the next one is due uses larger batches and
// shorter pauses, up to the limit of one command.
func TestPace_Speedup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, pass := newPace(&flowcontrol.Pacer{}), pass{started: time.Now()}
		removed := 0
		for minute := range 5 {
			begun := removed
			for end := time.Now().Add(passInterval); time.Now().Before(end); {
				p.speedup = pass.speedup()
				removed += p.batchSize
				const took = 40 * time.Millisecond // a typical latency on a busy cluster
				time.Sleep(took + p.observe(took))
			}
			if rate := (removed - begun) / 60; rate < 1500*min(minute+1, maxSpeedup) || p.batchSize > 512 {
				t.Errorf("in minute %d of a pass %d versions a second, %d at a time", minute+1, rate, p.batchSize)
			}
		}
	})
}

func TestCompactTrigger(t *testing.T) {
	const mib = 1 << 20
	type step struct {
		disk, garbage, deletes uint64
		want                   action
	}
	for name, steps := range map[string][]step{
		"nothing":             {{100 * mib, 0, 0, wait}, {100 * mib, 0, 10, wait}},
		"too little":          {{1 * mib, mib / 2, 10, wait}},
		"much":                {{100 * mib, 25 * mib, 1_000_000, compact}},
		"some while deleting": {{100 * mib, 20 * mib, 1_000_000, wait}, {100 * mib, 20 * mib, 2_000_000, wait}},
		"some, when quiet":    {{100 * mib, 20 * mib, 1_000_000, wait}, {100 * mib, 20 * mib, 1_000_000, compact}},
		"deletes in memory":   {{100 * mib, 0, 50_000, wait}, {100 * mib, 0, 50_010, flush}, {100 * mib, 0, 50_010, wait}},
		"another store":       {{100 * mib, 0, 50_000, wait}, {100 * mib, 0, 10, wait}},
	} {
		var s compactTrigger
		for i, st := range steps {
			if got := s.next(engine.Metrics{DiskBytes: st.disk, GarbageBytes: st.garbage, Deletes: st.deletes}); got != st.want {
				t.Errorf("%s: step %d: %d, want %d", name, i, got, st.want)
			}
		}
	}
	// Garbage that a compaction could not free does not trigger another compaction.
	var s compactTrigger
	s.done(engine.Metrics{DiskBytes: 10 * mib, GarbageBytes: 5 * mib})
	if got := s.next(engine.Metrics{DiskBytes: 10 * mib, GarbageBytes: 5 * mib}); got != wait {
		t.Errorf("compacts for ever: %d", got)
	}
	if got := s.next(engine.Metrics{DiskBytes: 10 * mib, GarbageBytes: 9 * mib}); got != compact {
		t.Errorf("new garbage does not count: %d", got)
	}
}

// fakeStore is a fake store whose garbage is freed once all of its key ranges have been compacted.
type fakeStore struct {
	garbage, compacted, flushed, unloaded, settled atomic.Int64
	fail                                           atomic.Bool
}

func (s *fakeStore) Metrics() (engine.Metrics, error) {
	return engine.Metrics{DiskBytes: 10 << 20, GarbageBytes: uint64(s.garbage.Load())}, nil
}

func (s *fakeStore) Flush() error { s.flushed.Add(1); return nil }

func (s *fakeStore) Preload() (bool, error) { return s.unloaded.Add(-1) > 0, nil }

func (s *fakeStore) Settle(context.Context) error { s.settled.Add(1); return nil }

func (s *fakeStore) Pieces(uint64) ([]engine.Range, error) { return make([]engine.Range, 10), nil }

func (s *fakeStore) CompactPiece(context.Context, engine.Range) error {
	if s.fail.Load() {
		return errors.New("no")
	}
	time.Sleep(100 * time.Millisecond)
	if s.compacted.Add(1)%10 == 0 {
		s.garbage.Store(0)
	}
	return nil
}

// Claim: a Compactor compacts a store with garbage once, and pauses three times as long as it
// works. It retries after a failure, and Close interrupts a compaction.
func TestCompactor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &fakeStore{}
		s.unloaded.Store(1000)
		c := StartCompactor(s, slog.New(slog.DiscardHandler))
		defer c.Close()
		time.Sleep(time.Minute)
		if c.Runs() != 0 || s.compacted.Load() != 0 {
			t.Fatal("compacted without garbage")
		}
		if left := s.unloaded.Load(); left > 0 {
			t.Errorf("%d steps of the preload are left", left)
		}
		if s.settled.Load() == 0 {
			t.Error("the store was never settled")
		}
		s.garbage.Store(8 << 20)
		s.fail.Store(true)
		time.Sleep(2 * compactCheckInterval)
		s.fail.Store(false)
		start := time.Now()
		for c.Runs() == 0 {
			time.Sleep(time.Millisecond)
		}
		if took := time.Since(start); took < 4*time.Second || took > 4*time.Second+maxCompactJitter+compactCheckInterval+10*time.Millisecond {
			t.Errorf("ten pieces of 100 ms took %s", took)
		}
		time.Sleep(time.Minute)
		if c.Runs() != 1 || s.compacted.Load() != 10 {
			t.Errorf("%d runs, %d pieces", c.Runs(), s.compacted.Load())
		}
		s.garbage.Store(8 << 20)
		for s.compacted.Load() < 13 {
			time.Sleep(time.Millisecond)
		}
		c.Close()
		if n := s.compacted.Load(); n != 13 {
			t.Errorf("%d pieces when it was closed within a run", n)
		}
	})
}
