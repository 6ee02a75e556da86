// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gc

import (
	"bytes"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/internal/codec/record"
)

// A leader reclaims all deleted agents within two ticks, in commands of bounded size, and raises
// the feature level once. If the node steps down during that work, it proposes nothing more, and
// resumes when it leads again.
func TestJanitor_StepsDownInTheMiddle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newFake()
		m.level = 1
		for _, name := range []string{"a", "b", "c"} {
			m.garbage[agentID(name)] = 5
		}
		stepDown := runJob(t, m.janitor().run)
		time.Sleep(tickInterval + 20*time.Millisecond)
		stepDown()
		proposed := 0
		m.inspect(func() { proposed = len(m.seen) })
		time.Sleep(5 * tickInterval)
		m.inspect(func() {
			if len(m.seen) != proposed || proposed < 2 || len(m.garbage) == 0 {
				t.Errorf("proposed %d commands as leader and %d after it; left %v", proposed, len(m.seen)-proposed, m.garbage)
			}
		})
		m.start(t)
		time.Sleep(2 * tickInterval)
		m.inspect(func() {
			if len(m.garbage) != 0 || m.level != 2 {
				t.Errorf("left %v, level %d", m.garbage, m.level)
			}
			if want := 3*5 + 1; len(m.seen) != want {
				t.Errorf("proposed %d commands, want %d", len(m.seen), want)
			}
		})
	})
}

// After a rejected or lost command, the janitor waits for the next tick instead of spinning.
func TestJanitor_DoesNotSpinOnFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newFake()
		m.garbage[agentID("a")] = 1
		m.refuse = hawser.ErrUnavailable
		m.start(t)
		time.Sleep(3*tickInterval + tickInterval/2)
		m.inspect(func() {
			if got := len(m.seen); got != 3 {
				t.Errorf("tried %d times in three turns", got)
			}
		})
	})
}

// A retention pass removes all versions that are due for removal, from many agents and from agents
// with many versions. It uses valid commands, with pauses between them. No further scan runs until
// a minute has passed or a policy changes.
func TestJanitor_Prunes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newFake()
		total := 0
		for i := range 3*scanAgents/2 + 7 {
			m.due[agentID(fmt.Sprintf("small%04d", i))] = []history.NumberRange{{From: 1, To: 1}, {From: 5, To: 6}}
			total += 3
		}
		m.due[agentID("large")] = []history.NumberRange{{From: 1, To: 5000}}
		total += 5000
		j := m.start(t)
		time.Sleep(20 * time.Second)
		looked := 0
		m.inspect(func() {
			if looked = m.scans; len(m.due) != 0 || j.Stats().Pruned != int64(total) {
				t.Errorf("%d agents have something due, %d of %d pruned", len(m.due), j.Stats().Pruned, total)
			}
		})
		for _, c := range of[*history.Prune](m) {
			n := uint64(0)
			for _, r := range c.Ranges {
				n += r.To - r.From + 1
			}
			if n == 0 || n > maxBatchSize {
				t.Fatalf("a command removes %d versions", n)
			}
		}
		time.Sleep(30 * time.Second)
		m.inspect(func() {
			if m.scans != looked {
				t.Errorf("looked %d times more within a minute", m.scans-looked)
			}
		})
		time.Sleep(30 * time.Second)
		m.inspect(func() {
			if m.scans != looked+1 {
				t.Errorf("looked %d times more after a minute", m.scans-looked)
			}
			m.stamp++
			m.due[agentID("x")] = []history.NumberRange{{From: 3, To: 4}}
		})
		time.Sleep(2 * tickInterval)
		m.inspect(func() {
			if len(m.due) != 0 {
				t.Error("a change of policy waited for the next pass")
			}
		})
	})
}

// A policy change ends the current retention pass. The state machine rejects that pass's pending
// removals, and the next pass uses the new policy.
func TestJanitor_PolicyChangesInAPass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newFake()
		m.due[agentID("a")] = []history.NumberRange{{From: 1, To: 5000}}
		m.start(t)
		time.Sleep(tickInterval + 50*time.Millisecond)
		fakeView{m}.locked(func(m *fakeMachine) { m.stamp++ })
		time.Sleep(10 * time.Second)
		commands := of[*history.Prune](m)
		m.inspect(func() {
			if first, last := commands[0].Stamp, commands[len(commands)-1].Stamp; first != 7 || last != 8 || len(m.due) != 0 {
				t.Errorf("stamps from %d to %d, left %v", first, last, m.due)
			}
		})
	})
}

// After an overload, the retention pass resumes where it stopped, because restarting it would
// starve the last agents. The next pass removes the versions that were skipped.
func TestJanitor_ResumesAfterOverload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newFake()
		for i := range 20 * scanAgents {
			m.due[agentID(fmt.Sprintf("a%04d", i))] = []history.NumberRange{{From: 1, To: 1}}
		}
		m.start(t)
		refuse := func(err error) { fakeView{m}.locked(func(m *fakeMachine) { m.refuse = err }) }
		time.Sleep(tickInterval + 50*time.Millisecond)
		for range 10 {
			refuse(hawser.ErrOverloaded)
			time.Sleep(tickInterval)
			refuse(nil)
			time.Sleep(50 * time.Millisecond)
		}
		time.Sleep(20 * time.Second)
		m.inspect(func() {
			if m.scans > 21 || len(m.due) == 0 || len(m.due) > 11*scanAgents {
				t.Errorf("looked %d times at 100 agents, and %d of 2,000 have something left", m.scans, len(m.due))
			}
		})
		time.Sleep(passInterval)
		m.inspect(func() {
			if len(m.due) > 0 {
				t.Errorf("%d have something left after the next pass", len(m.due))
			}
		})
	})
}

// Deleting an agent in the middle of a pass neither ends nor delays the pass, and causes no
// warning.
func TestJanitor_AgentDeletedInAPass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newFake()
		for i := range 3 * scanAgents {
			m.due[agentID(fmt.Sprintf("a%04d", i))] = []history.NumberRange{{From: 1, To: 300}}
		}
		j, log := m.janitor(), &bytes.Buffer{}
		j.term.Logger = slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelWarn}))
		runJob(t, j.run)
		time.Sleep(tickInterval + 50*time.Millisecond)
		fakeView{m}.locked(func(m *fakeMachine) {
			for _, i := range []int{20, 40, 60} {
				delete(m.due, agentID(fmt.Sprintf("a%04d", i)))
			}
		})
		for left := 1; left > 0; {
			time.Sleep(100 * time.Millisecond)
			m.inspect(func() { left = len(m.due) })
		}
		m.inspect(func() {
			if m.scans != 3 || log.Len() > 0 {
				t.Errorf("looked %d times for three hundred agents; logged %s", m.scans, log)
			}
		})
	})
}

// The janitor checks pruned agents, and eventually all others, for space that removed versions
// still occupy. The proposed keyframe decodes to the version, and is split into parts if it is
// large. Segments with too little gain are left alone. The test uses real time, because the codec's
// goroutines outlive a synctest bubble.
func TestJanitor_Rewrites(t *testing.T) {
	m := newFake()
	large := make([]byte, 2*record.MaxInline+1)
	_, _ = rand.NewChaCha8([32]byte{}).Read(large)
	for i, state := range [][]byte{bytes.Repeat([]byte("small"), 1000), large, []byte("not worth it")} {
		id := agentID(fmt.Sprint("a", i))
		m.states[id] = state
		m.dead[id] = history.Rewrite{Agent: id, Number: 9, Segment: uint64(i + 1), Position: 8, Stamp: 3, Dead: 1 << 20, Keyframe: 1000}
	}
	few := m.dead[agentID("a2")]
	few.Dead = 100
	m.dead[agentID("a2")] = few
	m.due[agentID("a0")] = []history.NumberRange{{From: 1, To: 8}}
	j := m.janitor()
	if j.scan() != unfinished || j.rewrite(t.Context()) != finished || len(of[*history.ReplaceFor](m)) != 0 {
		t.Fatal("rewritten before it was pruned")
	}
	if j.prune(t.Context()) != unfinished || j.rewrite(t.Context()) != finished || len(of[*history.ReplaceFor](m)) != 1 {
		t.Fatal("not rewritten after it was pruned")
	}
	for j.walk(t.Context()) != notDue {
		continue
	}
	if len(m.dead) != 1 || j.Stats().Rewrites != 2 || j.Stats().Freed < 1<<20 {
		t.Fatalf("left %v, %+v", m.dead, j.Stats())
	}
	parts := map[uint32][]byte{}
	for _, p := range of[*history.Part](m) {
		parts[p.Index] = p.Data
	}
	for _, c := range of[*history.ReplaceFor](m) {
		for index := range c.Content.Parts {
			c.Content.Data = append(c.Content.Data, parts[index]...)
		}
		got, err := c.Content.Decode(hawser.MaxStateSize)
		if want := m.states[agentID(fmt.Sprint("a", c.Segment-1))]; err != nil || !bytes.Equal(got, want) {
			t.Errorf("segment %d: %d bytes for %d, %v", c.Segment, len(got), len(want), err)
		}
		if c.Position != 8 || c.Stamp != 3 || (c.Content.Parts > 0) != (c.Segment == 2) {
			t.Errorf("segment %d: %d parts, position %d, stamp %d", c.Segment, c.Content.Parts, c.Position, c.Stamp)
		}
	}
}

// When thousands of agents expire or are deleted, the janitor handles several agents per log entry,
// because each entry must wait for the disks.
func TestJanitor_BatchesAgents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newFake()
		m.idle = map[hawser.AgentID]bool{}
		for i := range 2000 {
			m.idle[agentID(fmt.Sprintf("idle%04d", i))] = true
			m.garbage[agentID(fmt.Sprintf("deleted%04d", i))] = 1
		}
		m.start(t)
		time.Sleep(tickInterval + 5*time.Second) // with one agent per entry, this would take 24 s
		m.inspect(func() {
			if len(m.idle)+len(m.garbage) > 0 {
				t.Errorf("%d have not expired, and %d are not reclaimed", len(m.idle), len(m.garbage))
			}
		})
		for _, c := range of[*history.Reclaim](m) {
			if c.Limit == 0 || c.Limit > reclaimRecords {
				t.Fatalf("a command reclaims %d records", c.Limit)
			}
		}
	})
}

// The janitor removes an unfinished upload ten minutes after its last part, and not earlier. Its
// commands remove only the tombstones that are older than tombstoneTTL.
func TestJanitor_Expires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newFake()
		m.uploads = []history.Upload{{ID: [16]byte{1}, TouchedAt: time.Now()}, {ID: [16]byte{2}, TouchedAt: time.Now().Add(5 * time.Minute)}}
		m.tombs = []hawser.AgentID{agentID("a")}
		m.events = 2_000_000
		m.start(t)
		time.Sleep(uploadTTL - tickInterval)
		m.inspect(func() {
			if m.events != retainedEvents {
				t.Errorf("%d events are left", m.events)
			}
			if len(m.uploads) != 2 || len(m.tombs) != 0 {
				t.Errorf("uploads %v, tombs %v", m.uploads, m.tombs)
			}
		})
		time.Sleep(2 * expireInterval)
		m.inspect(func() {
			if len(m.uploads) != 1 || m.uploads[0].ID != [16]byte{2} {
				t.Errorf("uploads %v", m.uploads)
			}
		})
		for _, c := range of[*history.PruneTombstones](m) {
			if age := time.Since(time.Unix(0, c.Before)); age < tombstoneTTL {
				t.Errorf("tombs of %s ago are removed", age)
			}
		}
	})
}

// A busy cluster needs many commands per minute to trim events. Meanwhile the tombstones, possibly
// a million, are scanned only once.
func TestJanitor_TrimsWithoutScanningTombstones(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newFake()
		m.events = 41_000_000 // trimming this many events takes a hundred commands
		m.start(t)
		time.Sleep(expireInterval)
		m.inspect(func() {
			if m.events != retainedEvents || m.tombstoneScans != 1 {
				t.Errorf("%d events are left, and all tombs were looked at %d times", m.events, m.tombstoneScans)
			}
		})
	})
}

// Deleted agents can be restored for a week, unless the disks are full.
func TestJanitor_EmptiesTrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newFake()
		var full atomic.Bool
		m.trash = map[hawser.AgentID]time.Time{agentID("a"): time.Now().Add(5*time.Minute - trashTTL), agentID("b"): time.Now()}
		j := m.janitor()
		j.Full = full.Load
		runJob(t, j.run)
		left := func(want int) {
			t.Helper()
			m.inspect(func() {
				if len(m.trash) != want {
					t.Errorf("%d can come back, want %d", len(m.trash), want)
				}
			})
		}
		time.Sleep(4 * time.Minute)
		left(2)
		time.Sleep(5 * time.Minute)
		left(1)
		full.Store(true)
		time.Sleep(2 * expireInterval)
		left(0)
	})
}

// Claim: the janitor pauses longer after a scan only if the scan found nothing and the node is busy
// with saves. The longer pause shrinks if the pass is late.
func TestJanitor_SpreadsEmptyScans(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newFake().janitor()
		j.pass.started = time.Now()
		want := func(when string, share int) {
			t.Helper()
			if got := j.pauseAfterScan(time.Millisecond); got != time.Duration(share)*time.Millisecond {
				t.Errorf("%s: rests %v after a scan of 1 ms", when, got)
			}
		}
		want("without saves", pauseFactor)
		j.Pacer.Committed(time.Millisecond)
		want("beside saves", emptyScanPauseFactor)
		j.pass.started = time.Now().Add(-passInterval)
		want("in a late pass", emptyScanPauseFactor/2)
		j.pass.due = make([]history.Prunable, 1)
		want("with versions to remove", pauseFactor)
	})
}
