// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package claim

import (
	"cmp"
	"fmt"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// LeaseInfo describes a lease.
type LeaseInfo struct {
	ID       hawser.LeaseID
	Instance string
	TTL      time.Duration
	OpenedAt time.Time
	// Held counts the resources that the lease holds or waits for.
	Held uint64
	// Ended is set if the lease has ended but still has resources to release; see [EndLease].
	Ended bool
	// Owner is the identity that opened the lease, or empty.
	Owner string
}

// HoldState is a lease's relation to a resource.
type HoldState uint8

const (
	// HoldNone means that the lease neither holds the resource nor waits for it.
	HoldNone HoldState = iota
	// HoldQueued means that the lease waits for the resource.
	HoldQueued
	// HoldGranted means that the lease holds the resource.
	HoldGranted
	// HoldEnded means that the hold was revoked and the lease has not acknowledged that.
	HoldEnded
)

// String returns the name of the state.
func (s HoldState) String() string {
	switch s {
	case HoldNone:
		return "none"
	case HoldQueued:
		return "queued"
	case HoldGranted:
		return "granted"
	case HoldEnded:
		return "ended"
	}
	return fmt.Sprintf("hold state %d", uint8(s))
}

// Hold describes a lease's relation to a resource.
type Hold struct {
	State HoldState
	// Token is the hold's fencing token, and Reason explains a revocation.
	Token  uint64
	Reason string
	// Head is the head version of the held agent, or nil if the agent has no version. Seen is the
	// highest version number that the agent has used.
	Head *hawser.Version
	Seen uint64
	// BaseEpoch is [table.AgentRecord.BaseEpoch].
	BaseEpoch uint64
}

// EndedHold is a revoked hold that has not been acknowledged.
type EndedHold struct {
	Resource hawser.Resource
	Lease    hawser.LeaseID
	Token    uint64
	Reason   string
}

// Lease describes a lease; ok is false when there is none.
func (c Claims) Lease(id hawser.LeaseID) (info LeaseInfo, ok bool, err error) {
	l, err := c.lease(id)
	if err != nil {
		return LeaseInfo{}, false, err
	}
	return l.info(id), l.Exists(), nil
}

// IsOpen reports whether a lease is open.
func (c Claims) IsOpen(id hawser.LeaseID) (bool, error) {
	l, err := c.lease(id)
	return err == nil && l.IsOpen(), err
}

func (l *LeaseRecord) info(id hawser.LeaseID) LeaseInfo {
	return LeaseInfo{
		ID: id, Instance: l.Instance, TTL: time.Duration(l.TTL), OpenedAt: table.Unix(l.Opened), Held: l.Held, Ended: l.Ended != "",
		Owner: l.Owner,
	}
}

// Leases lists up to limit leases in ID order, starting after the given ID.
func (c Claims) Leases(after hawser.LeaseID, limit int) ([]LeaseInfo, error) {
	var leases []LeaseInfo
	err := c.Scan(append(leaseKey(nil, after), 0), []byte{table.PrefixLease + 1}, func(key, value []byte) (bool, error) {
		rec, err := table.Parse[LeaseRecord](value)
		if err != nil || len(key) != 1+len(hawser.LeaseID{}) {
			return false, table.Damaged("lease", table.ErrMalformed)
		}
		leases = append(leases, rec.info(hawser.LeaseID(key[1:])))
		return len(leases) < limit, nil
	})
	return leases, err
}

// EndedHolds lists the revoked claims that their holders have not acknowledged. It scans all
// claims.
func (c Claims) EndedHolds() ([]EndedHold, error) {
	var ended []EndedHold
	lower := []byte{table.PrefixResource, byte(hawser.ResourceClaim)}
	err := c.Scan(lower, table.KeyAfter(lower), func(key, value []byte) (bool, error) {
		name, rec, err := parseResource(key, value)
		for _, h := range rec.Holders {
			if h.Ended != "" {
				ended = append(ended, EndedHold{Resource: name, Lease: h.Lease, Token: c.Token(h.Number), Reason: h.Ended})
			}
		}
		return true, err
	})
	return ended, err
}

func parseResource(key, value []byte) (hawser.Resource, *ResourceRecord, error) {
	name, ok := SplitResource(key[1:])
	rec, err := table.Parse[ResourceRecord](value)
	if !ok || err != nil {
		err = table.Damaged("resource", table.ErrMalformed)
	}
	return name, rec, err
}

// checkedResource returns a resource for a read request, after validating the untrusted name.
func (c Claims) checkedResource(name hawser.Resource) (*resource, error) {
	if !validResource(name) {
		return nil, table.Invalid("resource", "invalid resource kind or name")
	}
	if c.State.Importing {
		return nil, table.ErrImporting()
	}
	return c.resource(name)
}

// Hold returns a lease's relation to a resource. The error matches hawser.ErrLeaseExpired if the
// lease is not open.
func (c Claims) Hold(name hawser.Resource, lease hawser.LeaseID) (Hold, error) {
	r, err := c.checkedResource(name)
	if err != nil {
		return Hold{}, err
	}
	l, err := c.lease(lease)
	if err != nil {
		return Hold{}, err
	}
	if !l.IsOpen() {
		return Hold{}, leaseExpired("hold "+name.String(), lease)
	}
	if i := r.holder(lease); i >= 0 {
		h := &r.Holders[i]
		if h.Ended != "" {
			return Hold{State: HoldEnded, Token: c.Token(h.Number), Reason: h.Ended}, nil
		}
		grant, err := c.grantOf(r, h)
		return Hold{State: HoldGranted, Token: grant.Token, Head: grant.Head, Seen: grant.Seen, BaseEpoch: grant.BaseEpoch}, err
	}
	hold, err := c.holdRecord(lease, name)
	if err != nil || hold == nil {
		return Hold{}, err
	}
	return Hold{State: HoldQueued}, nil
}

// Waiters lists the first limit waiters for a resource, in order.
func (c Claims) Waiters(name hawser.Resource, limit int) ([]hawser.Waiter, error) {
	r, err := c.resource(name)
	if err != nil {
		return nil, err
	}
	var waiters []hawser.Waiter
	var failed error
	err = c.waiters(r, func(w WaiterRecord) bool {
		var l *lease
		if l, failed = c.lease(w.Lease); failed != nil {
			return false
		}
		waiters = append(waiters, hawser.Waiter{Lease: w.Lease, Instance: l.Instance, Priority: w.Priority, Since: table.Unix(w.since)})
		return len(waiters) < limit
	})
	return waiters, cmp.Or(err, failed)
}

// maxListedWaiters limits the waiters in the description of a resource.
const maxListedWaiters = 100

// Holding describes a resource. ok is false if it has no holder and no waiter.
func (c Claims) Holding(name hawser.Resource) (holding hawser.Holding, ok bool, err error) {
	r, err := c.checkedResource(name)
	if err != nil {
		return hawser.Holding{}, false, err
	}
	holding, err = c.holding(name, &r.ResourceRecord)
	return holding, r.Exists(), err
}

func (c Claims) holding(name hawser.Resource, rec *ResourceRecord) (hawser.Holding, error) {
	h := hawser.Holding{Resource: name, Capacity: max(uint32(rec.Capacity), 1), Waiting: int(rec.Waiting)}
	for _, holder := range rec.Holders {
		h.Epoch = max(h.Epoch, holder.Number)
		h.Holders = append(h.Holders, hawser.Holder{
			Lease: holder.Lease, Instance: holder.Instance, Token: c.Token(holder.Number), TTL: time.Duration(holder.TTL),
			Since: table.Unix(holder.Since), Ending: holder.Ended != "", Reason: holder.Ended, Health: rec.health,
		})
	}
	var err error
	if rec.Waiting > 0 {
		if h.Waiters, err = c.Waiters(name, maxListedWaiters); err != nil {
			return hawser.Holding{}, err
		}
	}
	if name.Kind != hawser.ResourceClaim {
		return h, nil
	}
	a, err := c.Agent(name.Name)
	if err != nil {
		return hawser.Holding{}, err
	}
	h.Epoch, h.Fenced = a.Epoch, a.Fenced
	h.BaseEpoch = a.BaseEpoch()
	return h, nil
}

// Holdings lists up to limit resources of a kind that have holders or waiters. It covers the names
// under prefix in a namespace in ascending order, beginning with the first name greater than after.
func (c Claims) Holdings(kind hawser.ResourceKind, namespace, prefix, after string, limit int) ([]hawser.Holding, error) {
	named := func(name string) hawser.Resource {
		return hawser.Resource{Kind: kind, Name: hawser.AgentID{Namespace: namespace, Name: name}}
	}
	if !validResource(named("a")) || prefix != "" && !table.ValidPart(prefix) || after != "" && !table.ValidPart(after) {
		return nil, table.Invalid("holdings", "invalid resource kind, namespace or name")
	}
	s, _ := table.Select(namespace, prefix) // cannot fail, because the namespace and prefix were validated above
	limit = table.Page(limit)
	var holdings []hawser.Holding
	err := s.Each(after, func(name string) []byte { return resourceKey(nil, table.PrefixResource, named(name)) }, func(lower, upper []byte) error {
		if len(holdings) >= limit {
			return nil
		}
		return c.Scan(lower, upper, func(key, value []byte) (bool, error) {
			name, rec, err := parseResource(key, value)
			if err != nil {
				return false, err
			}
			h, err := c.holding(name, rec)
			holdings = append(holdings, h)
			return len(holdings) < limit, err
		})
	})
	return holdings, err
}
