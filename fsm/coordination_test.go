// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/testutil"
)

// machine is a test helper that applies several commands in each log entry.
type machine struct {
	t     *testing.T
	m     *fsm.Machine
	index uint64
}

func newMachine(t *testing.T) *machine {
	t.Helper()
	return &machine{t: t, m: open(t, "state", smallEngine(vfs.NewMem()))}
}

func (m *machine) apply(commands ...fsm.Command) (results []table.Result) {
	m.t.Helper()
	for len(commands) > 0 {
		n := min(len(commands), 1000)
		m.index++
		out, err := m.m.Apply([]fsm.Entry{command(m.index, int64(m.index), commands[:n]...)})
		if err != nil {
			m.t.Fatal(err)
		}
		results = append(results, out[0].Results...)
		commands = commands[n:]
	}
	return results
}

func numbered(n int) (id hawser.LeaseID) {
	binary.BigEndian.PutUint64(id[:], uint64(n)+1)
	return id
}

// Claim: a queue accepts 10,000 waiters, rejects the next one, and grants the resource in order.
// The cost of a grant depends neither on the queue's length nor on the number of waiters that have
// left. Method: reading a waiter allocates memory, so the test compares allocation counts for a
// long and a short queue.
func TestAcquire_LongQueue(t *testing.T) {
	testutil.Long(t)
	const waiters = 10_000
	m := newMachine(t)
	long := strings.Repeat("long", 20) // use a long name, because reading a short name does not allocate
	short := hawser.Resource{Kind: hawser.ResourceLock, Name: agentID("short" + long)}
	m.enqueue(short, 20)
	least := m.serve(short, 0, 20) / 20

	lock := hawser.Resource{Kind: hawser.ResourceLock, Name: agentID("m" + long)}
	results := m.enqueue(lock, waiters+2)
	if g := results[1].Grant; g == nil || !g.Granted {
		t.Fatalf("the first: %+v", results[1])
	}
	if g := results[2*waiters+1].Grant; g == nil || g.Granted || g.Position != 100 {
		t.Fatalf("the last that waits: %+v", results[2*waiters+1])
	}
	if err := results[2*waiters+3].Err; !errors.Is(err, hawser.ErrOverloaded) {
		t.Fatalf("one more: %v", err)
	}
	for from := 0; from < waiters; from += 1000 {
		if most := m.serve(lock, from, from+1000) / 1000; most > 4*least {
			t.Errorf("releases from %d on allocate %d times, those of a short queue %d times", from, most, least)
		}
	}
	m.serve(lock, waiters, waiters+1)
	fsm.CheckStore(t, m.m)
}

// enqueue makes leases 0 to n-1 request a resource, in order.
func (m *machine) enqueue(name hawser.Resource, n int) []table.Result {
	m.t.Helper()
	var commands []fsm.Command
	for i := range n {
		commands = append(commands, &claim.OpenLease{Lease: numbered(i), Instance: "i", TTL: time.Second}, &claim.Acquire{Resource: name, Lease: numbered(i)})
	}
	return m.apply(commands...)
}

// serve makes leases release a resource in one entry, in request order, and returns the number of
// allocations.
func (m *machine) serve(name hawser.Resource, from, to int) (allocations uint64) {
	m.t.Helper()
	var commands []fsm.Command
	for i := from; i < to; i++ {
		commands = append(commands, &claim.Release{Resource: name, Lease: numbered(i)})
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	results := m.apply(commands...)
	runtime.ReadMemStats(&after)
	token := uint64(0)
	for i, res := range results {
		if !res.Released {
			m.t.Fatalf("release %d: %+v", from+i, res)
		}
		for _, e := range res.Events {
			if e.Kind == hawser.EventLockGranted && (e.Lease != numbered(from+i+1) || e.Token <= token) {
				m.t.Fatalf("release %d granted it to %s with %d after %d", from+i, e.Lease, e.Token, token)
			}
			token = max(token, e.Token)
		}
	}
	return after.Mallocs - before.Mallocs
}

// A lease that holds many resources ends immediately, which invalidates all its fences. The
// resources are then released in batches of at most 1,000 events.
func TestEndLease_InPieces(t *testing.T) {
	const held = 1000
	m := newMachine(t)
	first, second := numbered(1), numbered(2)
	commands := []fsm.Command{
		&claim.OpenLease{Lease: first, Instance: "first", TTL: time.Second}, &claim.OpenLease{Lease: second, Instance: "second", TTL: time.Second},
	}
	name := func(i int) hawser.AgentID { return agentID(fmt.Sprintf("a%04d", i)) }
	for _, l := range []hawser.LeaseID{first, second} {
		for i := range held {
			commands = append(commands, &claim.Acquire{Resource: claimOf(name(i)), Lease: l})
		}
	}
	results := m.apply(commands...)
	last := results[held+1].Grant.Token // the fencing token of the agent that EndLease releases last
	for pieces := 1; ; pieces++ {
		res := m.apply(&claim.EndLease{Lease: first})[0]
		if res.Err != nil || !res.Released || len(res.Events) > 1000 {
			t.Fatalf("piece %d: %+v", pieces, res.Err)
		}
		save := newSave(name(held-1), "late", "late")
		save.Fence = last
		if err := m.apply(save)[0].Err; !errors.Is(err, hawser.ErrFenced) {
			t.Fatalf("a save under the ended lease after piece %d: %v", pieces, err)
		}
		if !res.More {
			if pieces != 3 {
				t.Errorf("%d pieces", pieces)
			}
			break
		}
		if err := m.apply(&claim.OpenLease{Lease: first, Instance: "again", TTL: time.Second})[0].Err; !errors.Is(err, hawser.ErrLeaseExpired) {
			t.Fatalf("opened again after piece %d: %v", pieces, err)
		}
	}
	v, err := m.m.View()
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	if l, ok, err := v.Claims().Lease(first); ok || err != nil {
		t.Errorf("left of the lease: %+v, %v", l, err)
	}
	if l, ok, err := v.Claims().Lease(second); !ok || l.Held != held || err != nil {
		t.Errorf("the other lease: %+v, %v", l, err)
	}
	fsm.CheckStore(t, m.m)
}

// Claim: a page of events never splits a revision, and EventsToTrim honors both the count limit and
// the age limit.
func TestEvents_ListAndTrim(t *testing.T) {
	m := newMachine(t)
	for i := range uint64(100) {
		save := newSave(agentID("a"), fmt.Sprint("state ", i), fmt.Sprint(i))
		save.Request.Seen = i
		m.apply(save)
	}
	view := func() *fsm.View {
		v, err := m.m.View()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = v.Close() })
		return v
	}
	if events, err := view().Events(40, 10); err != nil || len(events) != 10 || events[0].Revision != 41 || events[0].Number != 41 {
		t.Errorf("%v, %v", events, err)
	}
	early, late := time.Unix(0, 0), time.Unix(0, 31) // log entry n was applied at n nanoseconds
	for _, c := range []struct {
		keep   uint64
		before time.Time
		want   hawser.Revision
	}{{1000, early, 0}, {90, early, 11}, {1000, late, 31}, {90, late, 31}} {
		if got, err := view().EventsToTrim(c.keep, c.before); err != nil || got != c.want {
			t.Errorf("to keep %d from %s: %d, %v, expected %d", c.keep, c.before, got, err, c.want)
		}
	}
	if res := m.apply(&fsm.TrimEvents{Before: 31})[0]; res.Err != nil || res.Pruned != 30 {
		t.Errorf("%+v", res)
	}
	if trimmed, newest, n := view().EventBounds(); trimmed != 30 || newest != 100 || n != 70 {
		t.Errorf("after revision %d to %d: %d events", trimmed, newest, n)
	}
}
