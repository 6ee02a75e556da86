// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package propose

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/history"
)

// kinds returns a label for each log entry after the first: "part" if the entry carries parts of a
// large state, and "normal" otherwise.
func (r *rig) kinds() []string {
	var kinds []string
	for _, e := range r.entries()[1:] {
		kind := "normal"
		if _, bulk := e.batch.Commands[0].(*history.Part); bulk {
			kind = "part"
		}
		for _, c := range e.batch.Commands[1:] {
			if _, bulk := c.(*history.Part); bulk || kind == "part" {
				kind = "mixed"
			}
		}
		kinds = append(kinds, kind)
	}
	return kinds
}

func (r *rig) wantKinds(want ...string) {
	r.t.Helper()
	if got := r.kinds(); !slices.Equal(got, want) {
		r.t.Fatalf("entries %v, want %v", got, want)
	}
}

// Claim: the parts of large states use the log's whole capacity while there are no other commands.
// A save that arrives then is proposed immediately, ahead of all queued parts. Only one part is in
// flight while saves are queued.
func TestLanes_SavesComeFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		defer r.Close()
		r.lead(1)
		var parts []*pending
		for n := range 8 {
			parts = append(parts, r.submit(t.Context(), part(n, 1000)))
		}
		r.wantKinds("part", "part")
		first := r.submit(t.Context(), save(100, 10))
		r.wantKinds("part", "part", "normal")
		second := r.submit(t.Context(), save(101, 10))
		third := r.submit(t.Context(), save(102, 10))
		fourth := r.submit(t.Context(), save(103, 10))
		r.wantKinds("part", "part", "normal", "normal") // the third and fourth saves stay queued
		next := func() {
			r.apply(r.applies())
			synctest.Wait()
		}
		next()
		r.wantKinds("part", "part", "normal", "normal") // one part is still in flight
		next()
		r.wantKinds("part", "part", "normal", "normal", "part")
		next() // apply the first save, which lets the Proposer propose the queued saves
		r.wantKinds("part", "part", "normal", "normal", "part", "normal", "part")
		first.want(t, hawser.CodeOK)
		second.waits(t)
		next() // apply the second save
		next() // apply a part
		r.wantKinds("part", "part", "normal", "normal", "part", "normal", "part", "part")
		next() // apply the third and fourth saves
		third.want(t, hawser.CodeOK)
		fourth.want(t, hawser.CodeOK)
		for range 5 {
			next()
		}
		r.wantKinds("part", "part", "normal", "normal", "part", "normal", "part", "part", "part", "part", "part")
		for n, w := range parts {
			w.want(t, hawser.CodeOK)
			if w.result.Number != uint64(n) {
				t.Errorf("part %d got the result of %d", n, w.result.Number)
			}
		}
	})
}

// applies returns the log position of the next entry to apply.
func (r *rig) applies() int {
	r.next++
	return r.next
}

// Claim: if the queue for the parts of large states is full, further parts block until there is
// room or their caller gives up. Loss of leadership and Close fail them all. Parts do not count
// against the limits of other commands.
func TestLanes_BulkWaitsForSlot(t *testing.T) {
	for name, tt := range map[string]struct {
		end        func(*rig)
		in, beyond hawser.Code
	}{
		"deposed": {(*rig).depose, hawser.CodeNotLeader, hawser.CodeNotLeader},
		"closed":  {func(r *rig) { r.Close() }, hawser.CodeUnavailable, hawser.CodeUnavailable},
		"applied": {func(r *rig) {
			for n := range 5 {
				r.apply(1 + n)
				synctest.Wait()
			}
		}, hawser.CodeOK, hawser.CodeOK},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t, func(c *Config) { c.maxInFlight, c.maxBulk, c.maxQueueBytes = 1, 3, 2000 })
				defer r.Close()
				r.lead(1)
				r.submit(t.Context(), part(0, 1500))
				in := []*pending{r.submit(t.Context(), part(1, 1500)), r.submit(t.Context(), part(2, 1500))}
				ctx, cancel := context.WithCancel(t.Context())
				left := r.submit(ctx, part(3, 1500))
				beyond := r.submit(t.Context(), part(4, 1500))
				if s := r.Stats(); s.Queued != 2 || s.InFlight != 1 {
					t.Fatalf("stats %+v, want two parts queued", s)
				}
				r.submit(t.Context(), save(100, 1500)) // the queue for normal commands still accepts a save
				cancel()
				synctest.Wait()
				left.want(t, hawser.CodeCanceled)
				beyond.waits(t)
				tt.end(r)
				synctest.Wait()
				for _, w := range in {
					w.want(t, tt.in)
				}
				beyond.want(t, tt.beyond)
			})
		})
	}
}

// Claim: Pause also waits for the queued parts of large states, and new commands are rejected
// meanwhile.
func TestLanes_PauseWaitsForBulk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) { c.maxInFlight = 1 })
		defer r.Close()
		r.lead(1)
		r.submit(t.Context(), part(0, 10))
		r.submit(t.Context(), part(1, 10))
		paused := make(chan error, 1)
		go func() { paused <- r.Pause(t.Context()) }()
		synctest.Wait()
		r.submit(t.Context(), part(2, 10)).want(t, hawser.CodeUnavailable)
		r.apply(1)
		synctest.Wait()
		if len(paused) != 0 {
			t.Fatal("paused while a part is under way")
		}
		r.apply(2)
		if err := <-paused; err != nil {
			t.Fatal(err)
		}
	})
}
