// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package jsonview

import (
	"time"

	"github.com/hawserdb/hawser"
)

// Event is something that happened to an agent, a lock or a cut.
type Event struct {
	Revision  uint64    `json:"revision"`
	Time      time.Time `json:"time" doc:"time on the cluster's clock"`
	Kind      string    `json:"kind"`
	Namespace string    `json:"namespace"`
	Name      string    `json:"name" doc:"name of the agent, lock or cut"`
	Number    uint64    `json:"number,omitempty" doc:"the version or message number, or the first number of a range"`
	Last      uint64    `json:"last,omitempty" doc:"the last number of a range"`
	Size      int64     `json:"size,omitempty"`
	Fence     Fence     `json:"fence,omitzero"`
	Instance  string    `json:"instance,omitempty"`
	Reason    string    `json:"reason,omitempty"`
	Txn       string    `json:"txn,omitempty"`
	Effect    string    `json:"effect,omitempty"`
	Health    string    `json:"health,omitempty" doc:"the new health state of the agent's owner"`
}

// OfEvent returns the JSON form of an event.
func OfEvent(e hawser.Event) Event {
	view := Event{
		Revision: uint64(e.Revision), Time: e.Time.UTC(), Kind: e.Kind.String(), Namespace: e.Name.Namespace, Name: e.Name.Name,
		Number: e.Number, Last: e.Last, Size: e.Size, Fence: Fence(e.Token), Instance: e.Instance, Reason: e.Reason, Txn: e.Txn, Effect: e.Effect,
	}
	if e.Kind == hawser.EventHealthChanged {
		view.Health, view.Number = hawser.HealthState(e.Number).String(), 0
	}
	return view
}
