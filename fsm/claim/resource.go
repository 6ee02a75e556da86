// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package claim

import (
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// Claims provides access to leases, holders and waiters, in a batch with its pending changes or in
// a view.
type Claims struct{ *table.Tx }

// resource is the row of a claim or lock during a batch. A resource without holders or waiters has
// capacity 0.
type resource struct {
	table.Row
	name hawser.Resource
	ResourceRecord
}

var resources = table.Family[hawser.Resource, *resource]{
	Prefix: table.PrefixResource, New: func(name hawser.Resource) *resource { return &resource{name: name} }, Cached: true,
}

// AppendKey implements [table.Keyed].
func (r *resource) AppendKey(dst []byte) []byte {
	return resourceKey(dst, table.PrefixResource, r.name)
}

// Exists implements [table.Keyed].
func (r *resource) Exists() bool { return r.Capacity != 0 }

// ResourceRecord is the stored form of a resource. It exists as long as the resource has a holder
// or a waiter.
type ResourceRecord struct {
	// Capacity is the number of leases that may hold the resource at once.
	Capacity uint64
	// Waiting counts the current waiters. Sequence counts all waiters since the resource was last
	// unused.
	Waiting, Sequence uint64
	// Front is a lower bound on the queue position of the first waiter.
	Front Turn
	// Holders lists the holders in grant order.
	Holders []Holder
	// health is the health of the agent's owner, as last evaluated by a leader.
	health hawser.HealthState
}

// Holder is a lease that holds a resource.
type Holder struct {
	Lease    hawser.LeaseID
	Instance string
	TTL      int64
	// Number identifies the grant. It is the agent's epoch for a claim, and the grant number for a
	// lock.
	Number uint64
	Since  int64
	// Ended is the reason why the hold was revoked, or empty while it is valid. A revoked holder
	// keeps the resource until it acknowledges or its grace period expires.
	Ended string
	// Successor, if not zero, gets the resource next, ahead of the queue.
	Successor hawser.LeaseID
}

func (r *ResourceRecord) isFree() bool { return uint64(len(r.Holders)) < r.Capacity }

// holder returns the index of a lease in r.Holders, or -1 if the lease is not a holder.
func (r *ResourceRecord) holder(lease hawser.LeaseID) int {
	return slices.IndexFunc(r.Holders, func(h Holder) bool { return h.Lease == lease })
}

// Live returns the holder that owns the agent, or nil if the agent has no owner.
func (r *ResourceRecord) Live() *Holder {
	if len(r.Holders) == 1 && r.Holders[0].Ended == "" {
		return &r.Holders[0]
	}
	return nil
}

// Fields implements [table.Record].
func (r *ResourceRecord) Fields(f *table.Fields) {
	f.Format()
	f.Uint(&r.Capacity, &r.Waiting, &r.Sequence)
	r.Front.Fields(f)
	for i := range table.Items(f, minHolder, &r.Holders) {
		h := &r.Holders[i]
		f.Raw(h.Lease[:])
		f.String(&h.Instance)
		f.Int63(&h.TTL)
		f.Uint(&h.Number)
		f.Int63(&h.Since)
		f.String(&h.Ended)
		f.Raw(h.Successor[:])
	}
	if f.More(r.health != hawser.HealthUnknown) {
		f.Byte((*byte)(&r.health))
		f.Check(r.health != hawser.HealthUnknown && r.health <= hawser.HealthHealthy && len(r.Holders) == 1)
	}
	f.Check((len(r.Holders) > 0 || r.Waiting > 0) && r.Capacity > 0)
}

// minHolder is the minimum encoded size of a holder.
const minHolder = 16 + 5 + 16

func (c Claims) resource(name hawser.Resource) (*resource, error) { return resources.Get(c.Tx, name) }

// finishChange must be called after every change to a resource. It removes a resource without holders or
// waiters, and updates the agent's Busy flag.
func (c Claims) finishChange(r *resource) error {
	r.Changed = true
	busy := len(r.Holders) > 0 || r.Waiting > 0
	if !busy {
		r.ResourceRecord = ResourceRecord{}
	}
	if r.name.Kind != hawser.ResourceClaim {
		return nil
	}
	a, err := c.Agent(r.name.Name)
	if err != nil || a.Busy == busy {
		return err
	}
	a.Busy, a.Changed = busy, true
	c.Touch(table.Touched{ID: a.ID})
	return nil
}

func validResource(r hawser.Resource) bool {
	return (r.Kind == hawser.ResourceClaim || r.Kind == hawser.ResourceLock) && table.ValidAgent(r.Name)
}

// resourceKey appends the storage key of resource r to dst. prefix selects the table of holders or
// of waiters.
func resourceKey(dst []byte, prefix byte, r hawser.Resource) []byte {
	dst = append(append(dst, prefix, byte(r.Kind)), r.Name.Namespace...)
	return append(append(dst, 0), r.Name.Name...)
}

// SplitResource parses a resource key without its prefix byte.
func SplitResource(key []byte) (r hawser.Resource, ok bool) {
	if len(key) == 0 {
		return r, false
	}
	r.Kind = hawser.ResourceKind(key[0])
	r.Name, ok = table.SplitAgentKey(key)
	return r, ok
}
