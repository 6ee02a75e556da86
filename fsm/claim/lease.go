// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package claim

import (
	"fmt"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// These limits are part of [table.Level1] and must not change.
const (
	minTTL      = 500 * time.Millisecond
	maxTTL      = time.Hour
	maxLeases   = 200_000
	maxHolds    = 10_000
	maxWaiters  = 10_000
	maxCapacity = 1_000
	// MaxReason is the maximum length of a reason, in bytes.
	MaxReason = 256
	// maxEnds limits the holds and queue positions that one [EndLease] ends, because each emits up
	// to two events.
	maxEnds = 400
)

// OpenLease opens a lease, under which resources can be held. It is idempotent. The machine tracks
// no deadlines; the leader ends a lease when it expires.
type OpenLease struct {
	Lease    hawser.LeaseID
	Instance string
	TTL      time.Duration
	// Generation is the cluster generation that the client knew, or 0.
	Generation uint64
	// Owner is the identity that opens the lease, or empty. Other identities cannot use the lease.
	Owner string
}

// EndLease ends a lease, which invalidates all its fences, and then releases up to 400 of its holds
// and queue positions. If Result.More is set, the command must be repeated for the rest.
type EndLease struct {
	Lease hawser.LeaseID
	// Term is 0 if the holder ends the lease. If the lease expired, Term is the term of the leader
	// that observed the expiry. The command is then rejected if another leader has started since,
	// because a new leader restarts the TTL.
	Term uint64
	// Rankings override the order of the queue for some resources.
	Rankings   []Ranking
	Generation uint64
}

// Ranking selects the next holder of a resource that becomes free: the first candidate that still
// waits for it, or otherwise the head of the queue.
type Ranking struct {
	Resource   hawser.Resource
	Candidates []hawser.LeaseID
}

// Fields implements [table.Record].
func (o *OpenLease) Fields(f *table.Fields) {
	f.Raw(o.Lease[:])
	f.String(&o.Instance)
	f.Int63((*int64)(&o.TTL))
	f.Uint(&o.Generation)
	if f.More(o.Owner != "") {
		f.String(&o.Owner)
		f.Check(o.Owner != "")
	}
}

// FieldLevel returns the feature level of the newest field that is set.
func (o *OpenLease) FieldLevel() uint32 {
	if o.Owner != "" {
		return table.Level2
	}
	return 0
}

// Fields implements [table.Record].
func (e *EndLease) Fields(f *table.Fields) {
	f.Raw(e.Lease[:])
	f.Uint(&e.Term)
	for i := range table.Items(f, 4, &e.Rankings) {
		f.Resource(&e.Rankings[i].Resource)
		f.Leases(&e.Rankings[i].Candidates)
	}
	f.Uint(&e.Generation)
}

// Traits implements fsm.Treated.
func (e *EndLease) Traits() table.Traits { return table.Traits{Lease: &e.Lease} }

// Apply opens a lease. It checks, in this order: fields, generation, that the lease is neither open
// nor ended, and the number of leases.
func (o *OpenLease) Apply(tx *table.Tx) (table.Result, error) {
	c := Claims{tx}
	if o.Lease.IsZero() || len(o.Instance) > table.MaxKeyPart || len(o.Owner) > table.MaxKeyPart || o.TTL < minTTL || o.TTL > maxTTL {
		return c.Refuse(table.Invalid("open lease", fmt.Sprintf("a lease needs an id and a TTL between %s and %s", minTTL, maxTTL)))
	}
	if g := o.Generation; g != 0 && g != c.State.Generation {
		return c.Refuse(table.OtherGeneration("open lease", o.Lease.String(), g, c.State.Generation))
	}
	l, err := c.lease(o.Lease)
	switch {
	case err != nil:
		return table.Result{}, err
	case l.IsOpen():
		res := c.Result()
		res.Repeated = true
		return res, nil
	case l.Ended != "":
		return c.Refuse(leaseExpired("open lease", o.Lease))
	case c.State.Leases >= maxLeases:
		return c.Refuse(hawser.Errorf(hawser.CodeOverloaded, "open lease", o.Instance, "the limit of %d open leases is reached; end some leases", c.State.Leases))
	}
	l.Instance, l.Owner, l.TTL, l.Opened, l.Changed = o.Instance, o.Owner, int64(o.TTL), c.State.Time, true
	c.State.Leases++
	c.Revise()
	return c.Result(), nil
}

// Apply ends a lease. It checks, in this order: fields, generation, that the lease exists, and the
// term.
func (e *EndLease) Apply(tx *table.Tx) (table.Result, error) {
	c := Claims{tx}
	if e.Lease.IsZero() || len(e.Rankings) > maxEnds {
		return c.Refuse(table.Invalid("end lease", "no lease specified, or too many rankings"))
	}
	if g := e.Generation; g != 0 && g != c.State.Generation {
		return c.Refuse(table.OtherGeneration("end lease", e.Lease.String(), g, c.State.Generation))
	}
	l, err := c.lease(e.Lease)
	if err != nil {
		return table.Result{}, err
	}
	switch {
	case l.IsOpen() && e.Term != 0 && e.Term != c.State.LeaderTerm:
		return c.Refuse(otherTerm("end lease", e.Lease.String(), e.Term, c.State.LeaderTerm))
	case l.IsOpen():
		l.Ended, l.Changed = ReasonReleased, true
		if e.Term != 0 {
			l.Ended = ReasonExpired
		}
		c.State.Leases--
	case l.Ended == "":
		return c.Result(), nil
	}
	c.Revise()
	silent := time.Duration(0)
	if l.Ended == ReasonExpired {
		silent = time.Duration(l.TTL)
	}
	more, err := c.releaseAll(l, e.Rankings)
	res := c.Result()
	res.Released, res.More, res.Silent = true, more, silent
	return res, err
}

// releaseAll releases up to maxEnds of a lease's holds and queue positions, and removes the lease
// when none remain.
func (c Claims) releaseAll(l *lease, rankings []Ranking) (more bool, err error) {
	resources, err := c.HoldsOf(l.id, maxEnds+1)
	if err != nil {
		return false, err
	}
	if more = len(resources) > maxEnds; more {
		resources = resources[:maxEnds]
	}
	ranked := make(map[hawser.Resource][]hawser.LeaseID, len(rankings)) // the map is never iterated, so the command stays deterministic
	for _, ranking := range rankings {
		ranked[ranking.Resource] = ranking.Candidates
	}
	for _, name := range resources {
		r, err := c.resource(name)
		if err != nil {
			return false, err
		}
		if _, err := c.release(r, l, l.Ended, ranked[name]); err != nil {
			return false, err
		}
	}
	moreLeased, err := c.TouchLeased(l.id, maxEnds)
	if err != nil {
		return false, err
	}
	if more = more || moreLeased; !more {
		l.LeaseRecord, l.Changed = LeaseRecord{}, true
	}
	return more, nil
}

// Reasons why a lease or a hold ended.
const (
	ReasonReleased = "released"
	ReasonExpired  = "expired"
	ReasonDeleted  = "the agent was deleted"
)

// lease is a lease's row during a batch. Its record is zero if the lease does not exist.
type lease struct {
	table.Row
	id hawser.LeaseID
	LeaseRecord
}

var leases = table.Family[hawser.LeaseID, *lease]{
	Prefix: table.PrefixLease, What: "lease", New: func(id hawser.LeaseID) *lease { return &lease{id: id} }, Cached: true,
}

// AppendKey implements [table.Keyed].
func (l *lease) AppendKey(dst []byte) []byte { return leaseKey(dst, l.id) }

// Exists implements [table.Keyed].
func (l *lease) Exists() bool { return l.TTL != 0 }

// LeaseRecord is the stored form of a lease. A lease that has ended and holds nothing has no
// record.
type LeaseRecord struct {
	Instance string
	TTL      int64
	Opened   int64
	// Held counts the resources that the lease holds or waits for.
	Held uint64
	// Ended is the reason why the lease ended. It is empty while the lease is open.
	Ended string
	// Owner is the identity that opened the lease, or empty.
	Owner string
}

// IsOpen reports whether the lease is open.
func (l *LeaseRecord) IsOpen() bool { return l.TTL != 0 && l.Ended == "" }

// Fields implements [table.Record].
func (l *LeaseRecord) Fields(f *table.Fields) {
	f.Format()
	f.String(&l.Instance)
	f.Int63(&l.TTL, &l.Opened)
	f.Uint(&l.Held)
	f.String(&l.Ended)
	if f.More(l.Owner != "") {
		f.String(&l.Owner)
		f.Check(l.Owner != "")
	}
	f.Check(l.TTL != 0)
}

func (c Claims) lease(id hawser.LeaseID) (*lease, error) { return leases.Get(c.Tx, id) }

func leaseExpired(op string, id hawser.LeaseID) error {
	return &hawser.Error{
		Code: hawser.CodeLeaseExpired, Op: op, Key: id.String(),
		Msg: "the lease is not open, and its claims and locks are lost; open a new lease",
	}
}

func otherTerm(op, key string, term, now uint64) error {
	return hawser.Errorf(hawser.CodeRefused, op, key, "the timeout was measured in term %d, but the current term is %d", term, now)
}

func leaseKey(dst []byte, id hawser.LeaseID) []byte {
	return append(append(dst, table.PrefixLease), id[:]...)
}
