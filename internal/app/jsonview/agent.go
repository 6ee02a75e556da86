// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package jsonview

import (
	"time"

	"github.com/hawserdb/hawser"
)

// Agent is an agent with its newest version.
type Agent struct {
	Namespace  string     `json:"namespace"`
	Agent      string     `json:"agent"`
	Head       uint64     `json:"head" doc:"the highest number in the agent's history; a delete also uses a number"`
	Versions   uint64     `json:"versions"`
	StoredSize int64      `json:"stored_size"`
	CreatedAt  time.Time  `json:"created_at"`
	Epoch      uint64     `json:"epoch"`
	Owner      string     `json:"owner" doc:"the instance that owns the agent; empty if there is none"`
	Fenced     bool       `json:"fenced" doc:"whether writes to the agent require a fence"`
	Version    *Version   `json:"version,omitempty" doc:"the newest version; omitted for a deleted agent"`
	LastError  *LastError `json:"last_error,omitempty" doc:"omitted unless the agent's last step has failed"`
}

// LastError describes the failure of an agent's last step.
type LastError struct {
	Text     string    `json:"text" doc:"the redacted error, as one line of at most 256 bytes; a truncated text ends with an ellipsis"`
	Instance string    `json:"instance" doc:"the instance that ran the step"`
	Since    time.Time `json:"since" doc:"the time of the first of the consecutive failures"`
	At       time.Time `json:"at" doc:"the time of the last failure"`
}

func ofLastError(e hawser.LastError) LastError {
	return LastError{Text: e.Text, Instance: e.Instance, Since: e.Since.UTC(), At: e.At.UTC()}
}

// OfAgent returns the JSON form of an agent.
func OfAgent(a hawser.Agent) Agent {
	return Agent{
		Namespace: a.ID.Namespace, Agent: a.ID.Name, Head: a.Head, Versions: a.Versions, StoredSize: a.StoredSize,
		CreatedAt: a.CreatedAt.UTC(), Epoch: a.Epoch, Owner: a.Owner, Fenced: a.Fenced, Version: Optional(a.Version, OfVersion),
		LastError: Optional(a.LastError, ofLastError),
	}
}

// NamespaceSize is the storage usage of a namespace.
type NamespaceSize struct {
	Namespace   string    `json:"namespace"`
	Agents      uint64    `json:"agents"`
	Versions    uint64    `json:"versions"`
	StoredSize  int64     `json:"stored_size" doc:"the bytes stored for live agents"`
	DeletedSize int64     `json:"deleted_size" doc:"the bytes stored for deleted agents that can still be undeleted"`
	CountedAt   time.Time `json:"counted_at" doc:"when the sizes were counted; up to a minute ago in a cluster with more than 10000 agents"`
}

// Version describes a version, without its state.
type Version struct {
	Namespace   string            `json:"namespace"`
	Agent       string            `json:"agent"`
	Version     uint64            `json:"version" doc:"version number; the first can be higher than 1"`
	Size        int64             `json:"size"`
	StoredSize  int64             `json:"stored_size" doc:"bytes stored for this version"`
	SHA256      string            `json:"sha256"`
	Parent      uint64            `json:"parent" doc:"the previous version, or 0 for none"`
	Epoch       uint64            `json:"epoch" doc:"the ownership epoch in which the version was saved, or 0 for none"`
	Instance    string            `json:"instance"`
	Labels      map[string]string `json:"labels"`
	ContentType string            `json:"content_type"`
	Schema      string            `json:"schema"`
	CreatedAt   time.Time         `json:"created_at" doc:"time on the cluster's clock"`
	Revision    uint64            `json:"revision"`
	State       string            `json:"state" enum:"live,gone,bad"`
	Origin      *Ref              `json:"origin,omitempty" doc:"the version that a fork or rollback copied"`
	Resumes     uint64            `json:"resumes,omitempty" doc:"after a rollback to a cut, the version from which the agent continues as if it had stopped there"`
	DerivedFrom []Ref             `json:"derived_from,omitempty"`
	Pinned      bool              `json:"pinned"`
	Txn         string            `json:"txn,omitempty" doc:"the transaction that created the version"`
	Moved       bool              `json:"moved_messages,omitempty" doc:"whether the save consumed or sent messages"`
	Tags        []string          `json:"tags,omitempty" doc:"the agent's tags as of this version, sorted"`
	Order       uint64            `json:"order,omitempty" doc:"the order that was saved with the tags"`
}

// OfVersion returns the JSON form of a version.
func OfVersion(v hawser.Version) Version {
	return Version{
		Namespace: v.Agent.Namespace, Agent: v.Agent.Name, Version: v.Number, Size: v.Size, StoredSize: v.StoredSize,
		SHA256: v.SHA256.String(), Parent: v.Parent, Epoch: v.Epoch, Instance: v.Instance, Labels: labelsOf(v.Labels),
		ContentType: v.ContentType, Schema: v.Schema, CreatedAt: v.CreatedAt.UTC(), Revision: uint64(v.Revision), State: v.State.String(),
		Origin: optionalRef(v.Origin), Resumes: v.Resumes, DerivedFrom: All(v.DerivedFrom, ofRef), Pinned: v.Pinned, Txn: v.Txn, Moved: v.MovedMessages,
		Tags: v.Tags, Order: v.Order,
	}
}

// Ref identifies a version, in a request or response.
type Ref struct {
	Namespace string `json:"namespace,omitempty"`
	Agent     string `json:"agent" required:"true" exact:"true"`
	Version   uint64 `json:"version"`
}

func ofRef(r hawser.VersionRef) Ref { return Ref{r.Agent.Namespace, r.Agent.Name, r.Number} }

func optionalRef(r hawser.VersionRef) *Ref {
	if r.IsZero() {
		return nil
	}
	return new(ofRef(r))
}
