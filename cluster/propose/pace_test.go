// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package propose

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// entryTime is the latency of an entry in these tests.
const entryTime = 4 * time.Millisecond

// paced runs test in virtual time, with a leader whose entries are applied after took.
func paced(t *testing.T, took time.Duration, test func(t *testing.T, r *rig)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) { c.fullCommands = defaultFullCommands })
		defer r.Close()
		r.lead(1)
		r.mu.Lock()
		r.took = func(index int, _ entry) { time.AfterFunc(took, func() { r.apply(index) }) }
		r.mu.Unlock()
		test(t, r)
	})
}

// timed saves an agent, and returns how long that took.
func (r *rig) timed(agent int) time.Duration {
	began := time.Now()
	if _, err := r.Submit(r.t.Context(), save(agent, 100)); err != nil {
		r.t.Error(err)
	}
	return time.Since(began)
}

// together runs the given number of callers concurrently, and returns when all are done.
func together(callers int, run func(caller int)) {
	var all sync.WaitGroup
	for i := range callers {
		all.Go(func() { run(i) })
	}
	all.Wait()
}

// crowd submits saves from the given number of callers, so that they share one entry. It returns
// when that entry has been applied.
func (r *rig) crowd(callers int) {
	together(callers+1, func(i int) {
		time.Sleep(time.Duration(min(i, 1))) // the other commands queue up behind the first
		r.timed(100 + i)
	})
}

// Callers that save again after each response share one entry. Without pacing they would alternate
// between two entries, and each save would first wait for the other entry.
func TestPace_ClosedLoopSharesEntries(t *testing.T) {
	for _, tt := range []struct {
		callers, agents int // agents is the number of agents per caller
		away            time.Duration
		each            int
		took            time.Duration
	}{
		{8, 1, entryTime / 2, 5, entryTime * 3 / 2},
		{64, 1, entryTime / 2, 42, entryTime * 3 / 2},
		{64, 10, entryTime / 2, 42, entryTime * 3 / 2},
		{64, 1, entryTime * 2, 32, entryTime * 5 / 2}, // half of the callers are late, as on a busy machine
	} {
		paced(t, entryTime, func(t *testing.T, r *rig) {
			const saves = 50
			var waited atomic.Int64
			together(tt.callers, func(i int) {
				random := rand.New(rand.NewPCG(1, uint64(i)))
				for n := range saves {
					time.Sleep(time.Duration(1 + random.Int64N(int64(tt.away))))
					waited.Add(int64(r.timed(i*tt.agents + n%tt.agents)))
				}
			})
			s, mean := r.Stats(), time.Duration(waited.Load())/time.Duration(tt.callers*saves)
			if each := int(s.Commands / s.Batches); each < tt.each || mean > tt.took {
				t.Errorf("an entry has %d saves and a save takes %v, want %+v", each, mean, tt)
			}
		})
	}
}

// Pacing does not slow down saves that arrive independently at random times. Such a save waits only
// for the entry in flight and for its own entry. If the Proposer always waited for more callers,
// each save would take 2 x entryTime.
func TestPace_IndependentArrivalsHardlyWait(t *testing.T) {
	for _, perEntry := range []float64{0.5, 2, 5, 10} {
		paced(t, entryTime, func(t *testing.T, r *rig) {
			saves := int(500 * perEntry)
			random := rand.New(rand.NewPCG(2, 0))
			var all sync.WaitGroup
			var waited atomic.Int64
			for i := range saves {
				time.Sleep(time.Duration(1 + random.ExpFloat64()*float64(entryTime)/perEntry))
				all.Go(func() { waited.Add(int64(r.timed(i))) })
			}
			all.Wait()
			if mean := time.Duration(waited.Load()) / time.Duration(saves); mean > entryTime*17/10 {
				t.Errorf("%v saves during an entry: a save takes %v, want about 1.5 x %v", perEntry, mean, entryTime)
			}
		})
	}
}

// Pacing never delays a single caller, whether or not the caller pauses between saves.
func TestPace_OneCallerNeverWaits(t *testing.T) {
	paced(t, entryTime, func(t *testing.T, r *rig) {
		for i := range 100 {
			time.Sleep(time.Duration(i%4) * entryTime / 2)
			if took := r.timed(1); took != entryTime {
				t.Fatalf("save %d took %v, want %v", i, took, entryTime)
			}
		}
	})
}

// If the callers of the previous entry do not return, the next save waits for as long as that entry
// took, and at most maxPace. If that happens repeatedly, the Proposer soon stops waiting.
func TestPace_CallersThatDoNotReturn(t *testing.T) {
	for _, took := range []time.Duration{entryTime, time.Second} {
		paced(t, took, func(t *testing.T, r *rig) {
			r.crowd(20)
			if got, want := r.timed(1), took+min(took, maxPace); got != want {
				t.Errorf("the save after a crowd took %v, want %v", got, want)
			}
			const rounds = 100
			delayed := 0
			for range rounds {
				if r.crowd(20); r.timed(1) > took {
					delayed++
				}
			}
			if delayed > rounds/10 {
				t.Errorf("%d of %d saves waited for a crowd that never returns", delayed, rounds)
			}
		})
	}
}

// A leader that is transferring the leadership does not wait for callers that it would reject.
func TestPace_PauseEndsTheWait(t *testing.T) {
	paced(t, entryTime, func(t *testing.T, r *rig) {
		r.crowd(20)
		began := time.Now()
		r.submit(t.Context(), save(1, 100))
		if err := r.Pause(t.Context()); err != nil || time.Since(began) != entryTime {
			t.Errorf("Pause returned %v after %v, want %v", err, time.Since(began), entryTime)
		}
	})
}
