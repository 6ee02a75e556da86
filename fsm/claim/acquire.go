// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package claim

import (
	"fmt"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// Acquire requests a resource under a lease. The resource is granted if it is free, and otherwise
// the lease is queued; Result.Grant reports which. A lease that already holds the resource gets the
// same grant again, and a queued lease may change its priority.
type Acquire struct {
	Resource hawser.Resource
	Lease    hawser.LeaseID
	// Priority orders the queue: higher priorities come first.
	Priority int32
	// Capacity is the number of leases that may hold a lock at once. 0 means 1.
	Capacity uint32
	// NoWait rejects the request instead of queuing it if the resource is not free.
	NoWait     bool
	Generation uint64
}

// Fields implements [table.Record].
func (q *Acquire) Fields(f *table.Fields) {
	f.Resource(&q.Resource)
	f.Raw(q.Lease[:])
	priority := uint32(q.Priority)
	if f.Fixed32(&priority); f.Decoding() {
		q.Priority = int32(priority)
	}
	f.Uint32(&q.Capacity)
	f.Bool(&q.NoWait)
	f.Uint(&q.Generation)
}

// Traits implements fsm.Treated.
func (q *Acquire) Traits() table.Traits {
	return table.Traits{Lease: &q.Lease, New: table.NewName{Op: "acquire", ID: q.Resource.Name, Resource: &q.Resource}}
}

func (q *Acquire) check() error {
	switch {
	case !validResource(q.Resource):
		return table.Invalid("acquire", "invalid resource kind or name")
	case q.Capacity > maxCapacity || q.Resource.Kind == hawser.ResourceClaim && q.Capacity > 1:
		return table.Invalid("acquire", fmt.Sprintf("invalid capacity %d: a semaphore has at most %d holders, and an agent has one owner", q.Capacity, maxCapacity))
	}
	return nil
}

// Apply grants the resource or queues the lease. It checks, in this order: fields, generation,
// lease, the lease's existing hold or queue position, and the limits of the lease and the queue.
func (q *Acquire) Apply(tx *table.Tx) (table.Result, error) {
	c := Claims{tx}
	if err := q.check(); err != nil {
		return c.Refuse(err)
	}
	if g := q.Generation; g != 0 && g != c.State.Generation {
		return c.Refuse(table.OtherGeneration("acquire", q.Resource.String(), g, c.State.Generation))
	}
	l, err := c.lease(q.Lease)
	if err != nil {
		return table.Result{}, err
	}
	if !l.IsOpen() {
		return c.Refuse(leaseExpired("acquire "+q.Resource.String(), q.Lease))
	}
	r, err := c.resource(q.Resource)
	if err != nil {
		return table.Result{}, err
	}
	hold, err := c.holdRecord(q.Lease, q.Resource)
	if err != nil {
		return table.Result{}, err
	}
	if hold != nil {
		return c.acquireAgain(q, r, l, hold)
	}
	if refusal := c.refusal(q, r, l); refusal != nil {
		return c.Refuse(refusal)
	}
	c.Revise()
	r.Capacity = uint64(max(q.Capacity, 1))
	if r.isFree() && r.Waiting == 0 {
		if err := c.grant(r, l); err != nil {
			return table.Result{}, err
		}
		return c.grantResult(r, l, c.finishChange(r))
	}
	t := c.enqueue(r, l, q.Priority)
	return c.queuedResult(r, t, c.finishChange(r))
}

// acquireAgain handles a lease that already holds the resource or waits for it.
func (c Claims) acquireAgain(q *Acquire, r *resource, l *lease, hold *HoldRecord) (table.Result, error) {
	if !hold.Queued {
		if i := r.holder(l.id); i >= 0 && r.Holders[i].Ended != "" {
			return c.Refuse(&hawser.Error{
				Code: hawser.CodeOwnershipLost, Op: "acquire", Key: q.Resource.String(), Msg: r.Holders[i].Ended + "; release it first",
			})
		}
		res, err := c.grantResult(r, l, nil)
		res.Repeated = true
		return res, err
	}
	if q.Priority == hold.Turn.Priority {
		res, err := c.queuedResult(r, hold.Turn, nil)
		res.Repeated = true
		return res, err
	}
	c.Revise()
	return c.queuedResult(r, c.reorder(r, l, hold.Turn, q.Priority), nil)
}

// refusal returns an error if a lease can be neither granted the resource nor queued.
func (c Claims) refusal(q *Acquire, r *resource, l *lease) error {
	refuse := func(code hawser.Code, format string, args ...any) error {
		return hawser.Errorf(code, "acquire", q.Resource.String(), format, args...)
	}
	switch {
	case l.Held >= maxHolds:
		return refuse(hawser.CodeOverloaded, "the lease holds or waits for %d resources, which is the limit; open another lease", l.Held)
	case r.Capacity != 0 && r.Capacity != uint64(max(q.Capacity, 1)):
		return refuse(hawser.CodeRefused, "the lock is in use with capacity %d, which cannot change to %d", r.Capacity, max(q.Capacity, 1))
	case q.NoWait && r.Capacity != 0 && len(r.Holders) > 0 && (!r.isFree() || r.Waiting > 0):
		return refuse(hawser.CodeBusy, "held by %q", r.Holders[0].Instance)
	case r.Waiting >= maxWaiters:
		return refuse(hawser.CodeOverloaded, "the queue is full, with %d waiters", r.Waiting)
	}
	return nil
}

// grant makes a lease a holder of the resource. The hold's number is higher than the number of any
// earlier hold on the resource.
func (c Claims) grant(r *resource, l *lease) error {
	h := Holder{Lease: l.id, Instance: l.Instance, TTL: l.TTL, Since: c.State.Time}
	e := hawser.Event{Kind: hawser.EventLockGranted, Name: r.name.Name, Instance: l.Instance, Lease: l.id}
	if r.name.Kind == hawser.ResourceClaim {
		a, err := c.Agent(r.name.Name)
		if err != nil {
			return err
		}
		a.Epoch++
		if a.FirstEpoch == 0 && c.State.Level >= table.Level8 {
			a.FirstEpoch = a.Epoch
		}
		a.Fenced, a.Changed = true, true
		c.Touch(table.Touched{ID: a.ID})
		h.Number, e.Kind = a.Epoch, hawser.EventClaimGranted
	} else {
		c.State.Grants++
		h.Number = c.State.Grants
	}
	e.Token = c.Token(h.Number)
	r.Holders = append(r.Holders, h)
	c.PutListed(heldKey(l.id, r.name), table.Encode(nil, &HoldRecord{}))
	l.Held, l.Changed = l.Held+1, true
	c.Emit(e)
	return nil
}

// grantWaiters grants a resource to waiters while it is free. It prefers the first lease in ranking that
// still waits, and otherwise takes the head of the queue. A lease that has ended is dequeued and
// skipped.
func (c Claims) grantWaiters(r *resource, ranking []hawser.LeaseID) error {
	for r.isFree() && r.Waiting > 0 {
		l, t, err := c.next(r, ranking)
		if err != nil {
			return err
		}
		if l == nil {
			return table.Damaged("queue for "+r.name.String(), table.ErrMalformed)
		}
		c.dequeue(r, l, t)
		if !l.IsOpen() {
			continue
		}
		if err := c.grant(r, l); err != nil {
			return err
		}
	}
	return nil
}

func (c Claims) next(r *resource, ranking []hawser.LeaseID) (*lease, Turn, error) {
	for _, id := range ranking {
		hold, err := c.holdRecord(id, r.name)
		if err != nil {
			return nil, Turn{}, err
		}
		if hold != nil && hold.Queued {
			l, err := c.lease(id)
			return l, hold.Turn, err
		}
	}
	var first *WaiterRecord
	if err := c.waiters(r, func(w WaiterRecord) bool { first = &w; return false }); err != nil || first == nil {
		return nil, Turn{}, err
	}
	r.Front = first.Turn
	l, err := c.lease(first.Lease)
	return l, first.Turn, err
}

// grantResult returns the result for a lease that holds the resource.
func (c Claims) grantResult(r *resource, l *lease, err error) (table.Result, error) {
	i := r.holder(l.id)
	if err != nil || i < 0 {
		return table.Result{}, err
	}
	grant, err := c.grantOf(r, &r.Holders[i])
	if err != nil {
		return table.Result{}, err
	}
	res := c.Result()
	res.Grant = &grant
	return res, nil
}

// grantOf returns the Grant for holder h. For a claim, the Grant includes the agent's head.
func (c Claims) grantOf(r *resource, h *Holder) (grant table.Grant, err error) {
	grant = table.Grant{Granted: true, Token: c.Token(h.Number)}
	if r.name.Kind != hawser.ResourceClaim {
		return grant, nil
	}
	a, err := c.Agent(r.name.Name)
	if err != nil {
		return grant, err
	}
	grant.Seen = a.Head
	grant.BaseEpoch = a.BaseEpoch()
	grant.Head, err = c.HeadOf(a)
	return grant, err
}

func (c Claims) queuedResult(r *resource, t Turn, err error) (table.Result, error) {
	if err != nil {
		return table.Result{}, err
	}
	res := c.Result()
	n, err := c.position(r, t)
	res.Grant = &table.Grant{Position: n}
	return res, err
}

// FieldLevel returns the feature level that is needed to store the resource's name.
func (q *Acquire) FieldLevel() uint32 { return table.JoinerLevel(q.Resource.Name) }
