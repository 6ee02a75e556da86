// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"time"

	"github.com/hawserdb/hawser"
)

// The keys are those of "hawser --output json". What may exceed 2^53 is a string.

// version is a version as JSON.
type version struct {
	Namespace   string            `json:"namespace"`
	Agent       string            `json:"agent"`
	Version     uint64            `json:"version" doc:"its number, from 1"`
	Size        int64             `json:"size"`
	StoredSize  int64             `json:"stored_size" doc:"bytes that were stored for it"`
	SHA256      string            `json:"sha256"`
	Parent      uint64            `json:"parent" doc:"the version that it followed, 0 for none"`
	Epoch       uint64            `json:"epoch" doc:"the ownership under which it was saved, 0 for none"`
	Instance    string            `json:"instance"`
	Labels      map[string]string `json:"labels"`
	ContentType string            `json:"content_type"`
	Schema      string            `json:"schema"`
	CreatedAt   time.Time         `json:"created_at" doc:"the cluster's clock"`
	Revision    uint64            `json:"revision"`
	State       string            `json:"state" enum:"live,gone,bad"`
	Origin      *ref              `json:"origin,omitempty" doc:"the version whose content a fork or a rollback repeats"`
	DerivedFrom []ref             `json:"derived_from,omitempty"`
	Pinned      bool              `json:"pinned"`
	Txn         string            `json:"txn,omitempty" doc:"the transaction that made it"`
	Moved       bool              `json:"moved_messages,omitempty" doc:"whether its save consumed messages of the agent's inbox, or sent some"`
}

// ref names a version.
type ref struct {
	Namespace string `json:"namespace,omitempty"`
	Agent     string `json:"agent" required:"true" exact:"true"`
	Version   uint64 `json:"version"`
}

func viewRef(r hawser.VersionRef) ref { return ref{r.Agent.Namespace, r.Agent.Name, r.Number} }

func viewVersion(v hawser.Version) version {
	view := version{
		Namespace: v.Agent.Namespace, Agent: v.Agent.Name, Version: v.Number, Size: v.Size, StoredSize: v.StoredSize,
		SHA256: v.SHA256.String(), Parent: v.Parent, Epoch: v.Epoch, Instance: v.Instance, Labels: v.Labels,
		ContentType: v.ContentType, Schema: v.Schema, CreatedAt: v.CreatedAt.UTC(),
		Revision: uint64(v.Revision), State: v.State.String(), DerivedFrom: convert(v.DerivedFrom, viewRef), Pinned: v.Pinned, Txn: v.Txn,
		Moved: v.MovedMessages,
	}
	if view.Labels == nil {
		view.Labels = map[string]string{}
	}
	if !v.Origin.IsZero() {
		origin := viewRef(v.Origin)
		view.Origin = &origin
	}
	return view
}

// agent is an agent as JSON.
type agent struct {
	Namespace  string    `json:"namespace"`
	Agent      string    `json:"agent"`
	Head       uint64    `json:"head" doc:"the newest number, also that of a delete"`
	Versions   uint64    `json:"versions"`
	StoredSize int64     `json:"stored_size"`
	CreatedAt  time.Time `json:"created_at"`
	Epoch      uint64    `json:"epoch"`
	Owner      string    `json:"owner" doc:"the instance that owns it, empty for none"`
	Fenced     bool      `json:"fenced" doc:"whether it takes no write without a fence"`
	Version    *version  `json:"version,omitempty" doc:"its head; missing for a deleted agent"`
}

func viewAgent(a hawser.Agent) agent {
	view := agent{
		Namespace: a.ID.Namespace, Agent: a.ID.Name, Head: a.Head, Versions: a.Versions, StoredSize: a.StoredSize,
		CreatedAt: a.CreatedAt.UTC(), Epoch: a.Epoch, Owner: a.Owner, Fenced: a.Fenced,
	}
	if a.Version != nil {
		head := viewVersion(*a.Version)
		view.Version = &head
	}
	return view
}

func convert[A, B any](items []A, to func(A) B) []B {
	views := make([]B, len(items))
	for i, item := range items {
		views[i] = to(item)
	}
	return views
}
