// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package jsonview

import (
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
)

// AuditEntry is an entry of the audit log.
type AuditEntry struct {
	Sequence  uint64         `json:"sequence"`
	Time      time.Time      `json:"time" doc:"the cluster's clock"`
	Revision  uint64         `json:"revision"`
	Identity  string         `json:"identity,omitempty" doc:"a name that was proved"`
	Proof     string         `json:"proof,omitempty" enum:"token,certificate"`
	Address   string         `json:"address,omitempty" doc:"where the call came from; missing for what the cluster did by itself"`
	Instance  string         `json:"instance,omitempty" doc:"what the caller calls itself"`
	Node      string         `json:"node,omitempty"`
	Action    string         `json:"action"`
	Namespace string         `json:"namespace,omitempty"`
	Name      string         `json:"name,omitempty"`
	Versions  []VersionRange `json:"versions,omitempty"`
	Number    uint64         `json:"number,omitempty" doc:"the version that it has made"`
	Detail    string         `json:"detail,omitempty"`
	Refused   string         `json:"refused,omitempty" doc:"the code of the error; missing for what was done"`
	Count     uint64         `json:"count" doc:"how many calls the entry stands for"`
}

// VersionRange is the versions from First to Last.
type VersionRange struct {
	First uint64 `json:"first"`
	Last  uint64 `json:"last"`
}

// OfAuditEntry returns the view of an entry. codeName gives the name of an error code, which differs between
// HTTP and the command line.
func OfAuditEntry(e client.AuditEntry, codeName func(hawser.Code) string) AuditEntry {
	view := AuditEntry{
		Sequence: e.Sequence, Time: e.Time.UTC(), Revision: uint64(e.Revision), Identity: e.Identity, Proof: e.Proof, Address: e.Address,
		Instance: e.Instance, Node: e.Node, Action: e.Action, Namespace: e.Agent.Namespace, Name: e.Agent.Name,
		Number: e.Number, Detail: e.Detail, Count: e.Count,
		Versions: All(e.Versions, func(r client.VersionRange) VersionRange { return VersionRange(r) }),
	}
	if e.Code != hawser.CodeOK {
		view.Refused = codeName(e.Code)
	}
	return view
}

// Moment is an event in the cluster's history.
type Moment struct {
	Sequence  uint64    `json:"sequence"`
	Time      time.Time `json:"time" doc:"the cluster's clock"`
	Revision  uint64    `json:"revision" doc:"the state after it"`
	Kind      string    `json:"kind" doc:"such as LEADER_ELECTED; more may come"`
	Text      string    `json:"text" doc:"what happened, with the evidence, for people"`
	Node      string    `json:"node,omitempty"`
	Namespace string    `json:"namespace,omitempty"`
	Agent     string    `json:"agent,omitempty"`
	Instance  string    `json:"instance,omitempty" doc:"who owns the agent, has lost it, or was refused"`
	Other     string    `json:"other,omitempty" doc:"who came before or after that, or owns the agent instead; the leader before this one"`
	Name      string    `json:"name,omitempty" doc:"a condition, or the version of a node's program"`
	Number    uint64    `json:"number,omitempty" doc:"a term, a feature level or a version"`
	Since     time.Time `json:"since,omitzero" doc:"when it began, if it has a length"`
	Reason    string    `json:"reason,omitempty"`
	Count     uint64    `json:"count" doc:"how many times it happened"`
	Until     time.Time `json:"until,omitzero" doc:"until when it was counted"`
}

// OfMoment returns the view of a moment.
func OfMoment(m client.Moment) Moment {
	return Moment{
		Sequence: m.Sequence, Time: m.Time.UTC(), Revision: uint64(m.Revision), Kind: m.Kind.String(), Text: m.Text, Node: m.Node,
		Namespace: m.Agent.Namespace, Agent: m.Agent.Name, Instance: m.Instance, Other: m.Other, Name: m.Name, Number: m.Number,
		Since: m.Since.UTC(), Reason: m.Reason, Count: m.Count, Until: m.Until.UTC(),
	}
}
