// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package jsonview

import (
	"time"

	"github.com/hawserdb/hawser"
)

// Agent is an agent with its newest version.
type Agent struct {
	Namespace  string    `json:"namespace"`
	Agent      string    `json:"agent"`
	Head       uint64    `json:"head" doc:"the newest number, also that of a delete"`
	Versions   uint64    `json:"versions"`
	StoredSize int64     `json:"stored_size"`
	CreatedAt  time.Time `json:"created_at"`
	Epoch      uint64    `json:"epoch"`
	Owner      string    `json:"owner" doc:"the instance that owns it, empty for none"`
	Fenced     bool      `json:"fenced" doc:"whether it takes no write without a fence"`
	Version    *Version  `json:"version,omitempty" doc:"its head; missing for a deleted agent"`
}

// OfAgent returns the view of an agent.
func OfAgent(a hawser.Agent) Agent {
	return Agent{
		Namespace: a.ID.Namespace, Agent: a.ID.Name, Head: a.Head, Versions: a.Versions, StoredSize: a.StoredSize,
		CreatedAt: a.CreatedAt.UTC(), Epoch: a.Epoch, Owner: a.Owner, Fenced: a.Fenced, Version: Optional(a.Version, OfVersion),
	}
}
