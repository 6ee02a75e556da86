// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package jsonview

import (
	"time"

	"github.com/hawserdb/hawser"
)

// Holding is a claim or a lock, with the leases that hold it and wait for it.
type Holding struct {
	Namespace string   `json:"namespace"`
	Name      string   `json:"name" doc:"name of the agent or lock"`
	Capacity  uint32   `json:"capacity"`
	Holders   []Holder `json:"holders"`
	Waiters   []Waiter `json:"waiters" doc:"the first 100 waiters"`
	Waiting   int      `json:"waiting" doc:"total number of waiters"`
	Epoch     uint64   `json:"epoch"`
	Fenced    bool     `json:"fenced" doc:"whether writes to the agent require a fence"`
	BaseEpoch uint64   `json:"base_epoch,omitempty" doc:"the agent's epoch before its first claim in this cluster"`
}

// Holder is a lease that holds a claim or a lock.
type Holder struct {
	Lease    string             `json:"lease"`
	Instance string             `json:"instance"`
	Fence    Fence              `json:"fence"`
	TTL      int64              `json:"ttl_ms"`
	Since    time.Time          `json:"since"`
	Ending   bool               `json:"ending" doc:"whether the grant was revoked but not yet released"`
	Reason   string             `json:"reason"`
	Health   hawser.HealthState `json:"health" doc:"health state of the agent's owner"`
}

// Waiter is a lease that waits for a claim or a lock.
type Waiter struct {
	Lease    string    `json:"lease"`
	Instance string    `json:"instance"`
	Priority int32     `json:"priority"`
	Since    time.Time `json:"since"`
}

// OfHolding returns the JSON form of a claim or a lock.
func OfHolding(h hawser.Holding) Holding {
	return Holding{
		Namespace: h.Resource.Name.Namespace, Name: h.Resource.Name.Name, Capacity: h.Capacity, Waiting: h.Waiting, Epoch: h.Epoch, Fenced: h.Fenced,
		BaseEpoch: h.BaseEpoch,
		Holders:   All(h.Holders, OfHolder),
		Waiters:   All(h.Waiters, func(w hawser.Waiter) Waiter { return Waiter{w.Lease.String(), w.Instance, w.Priority, w.Since.UTC()} }),
	}
}

// OfHolder returns the JSON form of the holder of a claim or lock.
func OfHolder(h hawser.Holder) Holder {
	return Holder{h.Lease.String(), h.Instance, Fence(h.Token), h.TTL.Milliseconds(), h.Since.UTC(), h.Ending, h.Reason, h.Health}
}
