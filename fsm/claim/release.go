// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package claim

import (
	"fmt"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/audit"
	"github.com/hawserdb/hawser/fsm/table"
)

// Release releases a lease's hold, removes the lease from the queue, or acknowledges that its hold
// was revoked. Result.Released is false if the lease neither held the resource nor waited for it.
type Release struct {
	Resource hawser.Resource
	Lease    hawser.LeaseID
	// Token identifies the hold. 0 matches any hold or queue position of the lease.
	Token uint64
	// Ranking lists the preferred next holders; see [Ranking].
	Ranking    []hawser.LeaseID
	Generation uint64
}

// EndClaim revokes a claim, which invalidates its fence immediately. The next waiter is granted the
// agent when the holder acknowledges the revocation ([Release]), its lease ends, or its grace
// period expires ([Succeed]).
type EndClaim struct {
	Agent hawser.AgentID
	// Epoch is the epoch of the claim to revoke. If Unclaim is set, Epoch is the agent's epoch,
	// whether or not the agent is claimed.
	Epoch uint64
	// To is the instance that gets the agent next. It must already be waiting for the agent.
	To string
	// Unclaim lets the agent accept writes without a fence until it is claimed again. It is an
	// alternative to To.
	Unclaim    bool
	Reason     string
	Generation uint64
}

// Succeed removes a holder whose claim was revoked and who has not acknowledged the revocation in
// time, so that the next waiter can get the claim.
type Succeed struct {
	Resource hawser.Resource
	// Token is the fencing token of the claim or lock.
	Token uint64
	// Term is the term of the leader that observed the timeout. The command is rejected if another
	// leader has started since.
	Term    uint64
	Ranking []hawser.LeaseID
}

// Fields implements [table.Record].
func (q *Release) Fields(f *table.Fields) {
	f.Resource(&q.Resource)
	f.Raw(q.Lease[:])
	f.Uint(&q.Token)
	f.Leases(&q.Ranking)
	f.Uint(&q.Generation)
}

// Traits implements fsm.Treated.
func (q *Release) Traits() table.Traits { return table.Traits{Lease: &q.Lease} }

// Fields implements [table.Record].
func (q *EndClaim) Fields(f *table.Fields) {
	f.Agent(&q.Agent)
	f.Uint(&q.Epoch)
	f.String(&q.To)
	f.Bool(&q.Unclaim)
	f.String(&q.Reason)
	f.Uint(&q.Generation)
}

// Note implements [audit.Noted].
func (q *EndClaim) Note() *audit.Note {
	switch {
	case q.Unclaim:
		return &audit.Note{Action: "unclaim agent", Subject: q.Agent, Detail: q.Reason}
	case q.To != "":
		return &audit.Note{Action: "hand over agent", Subject: q.Agent, Detail: audit.WithReason("to "+q.To, q.Reason)}
	}
	return &audit.Note{Action: "end claim", Subject: q.Agent, Detail: q.Reason}
}

// Fields implements [table.Record].
func (q *Succeed) Fields(f *table.Fields) {
	f.Resource(&q.Resource)
	f.Uint(&q.Token, &q.Term)
	f.Leases(&q.Ranking)
}

// Apply releases the resource. It checks, in this order: fields, generation, and the lease's hold
// or queue position.
func (q *Release) Apply(tx *table.Tx) (table.Result, error) {
	c := Claims{tx}
	if !validResource(q.Resource) {
		return c.Refuse(table.Invalid("release", "invalid resource kind or name"))
	}
	if g := q.Generation; g != 0 && g != c.State.Generation {
		return c.Refuse(table.OtherGeneration("release", q.Resource.String(), g, c.State.Generation))
	}
	r, err := c.resource(q.Resource)
	if err != nil {
		return table.Result{}, err
	}
	if i := r.holder(q.Lease); q.Token != 0 && (i < 0 || q.Token != c.Token(r.Holders[i].Number)) {
		return c.Result(), nil
	}
	l, err := c.lease(q.Lease)
	if err != nil {
		return table.Result{}, err
	}
	left, err := c.release(r, l, ReasonReleased, q.Ranking)
	if left {
		c.Revise()
	}
	res := c.Result()
	res.Released = left
	return res, err
}

// release removes a lease's hold or queue position, and reports whether it had either.
func (c Claims) release(r *resource, l *lease, reason string, ranking []hawser.LeaseID) (bool, error) {
	hold, err := c.holdRecord(l.id, r.name)
	if err != nil || hold == nil {
		return false, err
	}
	if hold.Queued {
		c.dequeue(r, l, hold.Turn)
		return true, c.finishChange(r)
	}
	return true, c.removeHolder(r, l, reason, ranking)
}

// removeHolder removes a holder and grants the resource to the next waiters.
func (c Claims) removeHolder(r *resource, l *lease, reason string, ranking []hawser.LeaseID) error {
	i := r.holder(l.id)
	if i < 0 {
		return table.Damaged("holders of "+r.name.String(), table.ErrMalformed)
	}
	if err := c.end(r, i, reason); err != nil {
		return err
	}
	if next := r.Holders[i].Successor; !next.IsZero() {
		ranking = slices.Concat([]hawser.LeaseID{next}, ranking)
	}
	r.Holders, r.health = slices.Delete(r.Holders, i, i+1), hawser.HealthUnknown
	c.Drop(heldKey(l.id, r.name))
	l.Held, l.Changed = l.Held-1, true
	if err := c.grantWaiters(r, ranking); err != nil {
		return err
	}
	return c.finishChange(r)
}

// end invalidates the fence of the i-th holder of r. It does nothing if the fence is already
// invalid.
func (c Claims) end(r *resource, i int, reason string) error {
	h := &r.Holders[i]
	if h.Ended != "" {
		return nil
	}
	h.Ended, r.Changed = reason, true
	e := hawser.Event{
		Kind: hawser.EventLockEnded, Name: r.name.Name, Token: c.Token(h.Number), Instance: h.Instance, Lease: h.Lease, Reason: reason,
	}
	if r.name.Kind == hawser.ResourceClaim {
		a, err := c.Agent(r.name.Name)
		if err != nil {
			return err
		}
		e.Kind = hawser.EventClaimEnded
		a.Epoch++
		a.Changed = true
		c.Touch(table.Touched{ID: a.ID, Expired: reason == ReasonExpired})
		if a.Live == 0 {
			a.Deleted = c.State.Time // restart the tombstone's retention period, because the tombstone stores the new epoch
		}
	}
	c.Emit(e)
	return nil
}

// Apply revokes a claim. It checks, in this order: fields, generation, retry, epoch, and that To is
// waiting.
func (q *EndClaim) Apply(tx *table.Tx) (table.Result, error) {
	c := Claims{tx}
	if !table.ValidAgent(q.Agent) || (q.To == "") != q.Unclaim || len(q.To) > table.MaxKeyPart || len(q.Reason) > MaxReason {
		return c.Refuse(table.Invalid("end claim", "invalid agent name, successor or reason"))
	}
	if g := q.Generation; g != 0 && g != c.State.Generation {
		return c.Refuse(table.OtherGeneration("end claim", q.Agent.String(), g, c.State.Generation))
	}
	a, err := c.Agent(q.Agent)
	if err != nil {
		return table.Result{}, err
	}
	r, err := c.resource(Of(q.Agent))
	if err != nil {
		return table.Result{}, err
	}
	if q.Unclaim {
		return c.unclaim(q, a, r)
	}
	return c.handOver(q, a, r)
}

// Of returns the resource that represents the claim on an agent.
func Of(id hawser.AgentID) hawser.Resource {
	return hawser.Resource{Kind: hawser.ResourceClaim, Name: id}
}

func (c Claims) unclaim(q *EndClaim, a *table.Agent, r *resource) (table.Result, error) {
	live := r.Live() // check for a claim even if the agent is not fenced, because a claim from a prefix with a wake label does not fence it
	switch {
	case !a.Fenced && live == nil && (q.Epoch == a.Epoch || a.Epoch > 0 && q.Epoch == a.Epoch-1):
		res := c.Result()
		res.Repeated = true
		return res, nil
	case q.Epoch != a.Epoch:
		return c.Refuse(fencedError(a, live))
	}
	c.Revise()
	a.Fenced, a.Changed = false, true
	if live != nil {
		if err := c.end(r, 0, reason("unclaimed", q.Reason)); err != nil {
			return table.Result{}, err
		}
	}
	res := c.Result()
	res.Released = true
	return res, nil
}

func (c Claims) handOver(q *EndClaim, a *table.Agent, r *resource) (table.Result, error) {
	live := r.Live()
	switch {
	case live == nil && len(r.Holders) == 1 && r.Holders[0].Number == q.Epoch && c.isLeaseOf(r.Holders[0].Successor, q.To),
		live != nil && live.Number == q.Epoch+2 && live.Instance == q.To:
		res := c.Result()
		res.Repeated = true
		return res, nil
	case live == nil || live.Number != q.Epoch:
		return c.Refuse(fencedError(a, live))
	}
	successor, err := c.waiting(r, q.To)
	if err != nil {
		return table.Result{}, err
	}
	if successor.IsZero() {
		return c.Refuse(table.NotFound("hand over", q.Agent, fmt.Sprintf("instance %q is not waiting for the agent", q.To)))
	}
	c.Revise()
	if err := c.end(r, 0, reason(`handed over to "`+q.To+`"`, q.Reason)); err != nil {
		return table.Result{}, err
	}
	r.Holders[0].Successor = successor
	res := c.Result()
	res.Released = true
	return res, nil
}

func reason(what, why string) string {
	if why == "" {
		return what
	}
	return what + ": " + why
}

// isLeaseOf reports whether lease id belongs to the given instance.
func (c Claims) isLeaseOf(id hawser.LeaseID, instance string) bool {
	if id.IsZero() {
		return false
	}
	l, err := c.lease(id)
	return err == nil && l.Instance == instance
}

// waiting returns the first open lease of the given instance that waits for resource r, or zero if
// there is none.
func (c Claims) waiting(r *resource, instance string) (found hawser.LeaseID, err error) {
	var failed error
	err = c.waiters(r, func(w WaiterRecord) bool {
		l, err := c.lease(w.Lease)
		if err != nil {
			failed = err
			return false
		}
		if l.IsOpen() && l.Instance == instance {
			found = w.Lease
		}
		return found.IsZero()
	})
	if err == nil {
		err = failed
	}
	return found, err
}

// Apply removes a revoked holder that has not acknowledged. It checks, in this order: fields, term,
// and that the holder exists.
func (q *Succeed) Apply(tx *table.Tx) (table.Result, error) {
	c := Claims{tx}
	if !validResource(q.Resource) {
		return c.Refuse(table.Invalid("succeed", "invalid resource kind or name"))
	}
	if q.Term != c.State.LeaderTerm {
		return c.Refuse(otherTerm("succeed", q.Resource.String(), q.Term, c.State.LeaderTerm))
	}
	r, err := c.resource(q.Resource)
	if err != nil {
		return table.Result{}, err
	}
	i := slices.IndexFunc(r.Holders, func(h Holder) bool { return h.Ended != "" && c.Token(h.Number) == q.Token })
	if i < 0 {
		return c.Result(), nil
	}
	l, err := c.lease(r.Holders[i].Lease)
	if err != nil {
		return table.Result{}, err
	}
	c.Revise()
	err = c.removeHolder(r, l, r.Holders[i].Ended, q.Ranking)
	res := c.Result()
	res.Released = true
	return res, err
}
