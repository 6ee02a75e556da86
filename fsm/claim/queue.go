// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package claim

import (
	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// Turn is a position in a queue. Queues are ordered by descending priority, then by arrival.
type Turn struct {
	Priority int32
	Sequence uint64
}

// TurnSize is the length of an encoded [Turn].
const TurnSize = 12

// Fields implements [table.Record]. The encoded form sorts as the queue does.
func (t *Turn) Fields(f *table.Fields) {
	priority := ^(uint32(t.Priority) ^ 1<<31)
	f.Fixed32(&priority)
	if f.Fixed64(&t.Sequence); f.Decoding() {
		t.Priority = int32(^priority ^ 1<<31)
	}
}

// Before reports whether t comes before u.
func (t Turn) Before(u Turn) bool {
	return t.Priority > u.Priority || t.Priority == u.Priority && t.Sequence < u.Sequence
}

// WaiterRecord is the stored form of a lease that waits for a resource.
type WaiterRecord struct {
	Turn
	Lease hawser.LeaseID
	since int64
}

// HoldRecord is the stored form of a lease's hold on a resource, or of its position in the queue.
type HoldRecord struct {
	// Queued is set for a queue position, and clear for a hold.
	Queued bool
	Turn   Turn
}

// Fields implements [table.Record].
func (h *HoldRecord) Fields(f *table.Fields) {
	f.Format()
	if f.Bool(&h.Queued); h.Queued {
		h.Turn.Fields(f)
	}
}

// Fields implements [table.Record]. It omits the waiter's queue position, which is stored in the
// record's key.
func (w *WaiterRecord) Fields(f *table.Fields) {
	f.Format()
	f.Raw(w.Lease[:])
	f.Int63(&w.since)
}

// ParseWaiter reads a waiter from its key and value.
func ParseWaiter(key, value []byte) (w WaiterRecord, err error) {
	if len(key) < TurnSize {
		return w, table.ErrMalformed
	}
	if err = table.Decode(value, &w); err == nil {
		err = table.Decode(key[len(key)-TurnSize:], &w.Turn)
	}
	return w, err
}

// holdRecord returns a lease's hold or queue position for a resource, or nil.
func (c Claims) holdRecord(lease hawser.LeaseID, name hawser.Resource) (*HoldRecord, error) {
	value, err := c.Get(heldKey(lease, name))
	if err != nil || value == nil {
		return nil, err
	}
	h, err := table.Parse[HoldRecord](value)
	if err != nil {
		return nil, table.Damaged("hold of "+name.String(), err)
	}
	return h, nil
}

// HoldsOf lists up to limit resources that a lease holds or waits for.
func (c Claims) HoldsOf(lease hawser.LeaseID, limit int) ([]hawser.Resource, error) {
	lower := leaseKey(nil, lease)
	lower[0] = table.PrefixHeld
	var resources []hawser.Resource
	err := c.Scan(lower, table.KeyAfter(lower), func(key, _ []byte) (bool, error) {
		name, ok := SplitHeldKey(key)
		if !ok {
			return false, table.Damaged("hold of lease "+lease.String(), table.ErrMalformed)
		}
		resources = append(resources, name)
		return len(resources) < limit, nil
	})
	return resources, err
}

// enqueue adds a lease to the queue, according to its priority.
func (c Claims) enqueue(r *resource, l *lease, priority int32) Turn {
	t := Turn{Priority: priority, Sequence: r.Sequence}
	if r.Waiting == 0 || t.Before(r.Front) {
		r.Front = t
	}
	r.Sequence++
	c.queue(r, l, t)
	l.Held, l.Changed = l.Held+1, true
	return t
}

func (c Claims) queue(r *resource, l *lease, t Turn) {
	r.Waiting++
	c.PutListed(waiterKey(r.name, t), table.Encode(nil, &WaiterRecord{Lease: l.id, since: c.State.Time}))
	c.PutListed(heldKey(l.id, r.name), table.Encode(nil, &HoldRecord{Queued: true, Turn: t}))
}

// dequeue takes a lease out of the queue.
func (c Claims) dequeue(r *resource, l *lease, t Turn) {
	r.Waiting--
	c.Drop(waiterKey(r.name, t))
	c.Drop(heldKey(l.id, r.name))
	l.Held, l.Changed = l.Held-1, true
}

// reorder changes a waiter's priority. The waiter keeps its arrival order among those with equal
// priority.
func (c Claims) reorder(r *resource, l *lease, from Turn, priority int32) Turn {
	to := Turn{Priority: priority, Sequence: from.Sequence}
	c.Drop(waiterKey(r.name, from))
	r.Waiting--
	if to.Before(r.Front) {
		r.Front = to
	}
	c.queue(r, l, to)
	r.Changed = true
	return to
}

// waiters calls yield with a resource's waiters, in order, until yield returns false.
func (c Claims) waiters(r *resource, yield func(WaiterRecord) bool) error {
	if r.Waiting == 0 {
		return nil
	}
	lower := waiterKey(r.name, r.Front)
	upper := table.KeyAfter(lower[:len(lower)-TurnSize])
	return c.Scan(lower, upper, func(key, value []byte) (bool, error) {
		w, err := ParseWaiter(key, value)
		if err != nil {
			return false, table.Damaged("waiter for "+r.name.String(), err)
		}
		return yield(w), nil
	})
}

// maxPosition caps the reported position in a queue.
const maxPosition = 100

// position counts the waiters ahead of t, up to maxPosition.
func (c Claims) position(r *resource, t Turn) (int, error) {
	n := 0
	err := c.waiters(r, func(w WaiterRecord) bool {
		if !w.Before(t) || n == maxPosition {
			return false
		}
		n++
		return true
	})
	return n, err
}

func waiterKey(r hawser.Resource, t Turn) []byte {
	return table.Encode(append(resourceKey(nil, table.PrefixWaiter, r), 0), &t)
}

func heldKey(id hawser.LeaseID, r hawser.Resource) []byte {
	dst := append([]byte{table.PrefixHeld}, id[:]...)
	dst = append(append(dst, byte(r.Kind)), r.Name.Namespace...)
	return append(append(dst, 0), r.Name.Name...)
}

// SplitHeldKey returns the resource in the key of a hold.
func SplitHeldKey(key []byte) (hawser.Resource, bool) {
	if len(key) < 1+len(hawser.LeaseID{}) {
		return hawser.Resource{}, false
	}
	return SplitResource(key[1+len(hawser.LeaseID{}):])
}
