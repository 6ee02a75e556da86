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
	Time      time.Time      `json:"time" doc:"time on the cluster's clock"`
	Revision  uint64         `json:"revision"`
	Identity  string         `json:"identity,omitempty" doc:"the caller's authenticated identity"`
	Proof     string         `json:"proof,omitempty" enum:"token,certificate"`
	Address   string         `json:"address,omitempty" doc:"the caller's address; omitted for the cluster's own actions"`
	Instance  string         `json:"instance,omitempty" doc:"the instance name that the caller reported"`
	Node      string         `json:"node,omitempty"`
	Action    string         `json:"action"`
	Namespace string         `json:"namespace,omitempty"`
	Name      string         `json:"name,omitempty"`
	Versions  []VersionRange `json:"versions,omitempty"`
	Number    uint64         `json:"number,omitempty" doc:"the version that the call created"`
	Detail    string         `json:"detail,omitempty"`
	Refused   string         `json:"refused,omitempty" doc:"the error code; omitted if the call succeeded"`
	Count     uint64         `json:"count" doc:"number of calls that this entry represents"`
}

// VersionRange is an inclusive range of version numbers.
type VersionRange struct {
	First uint64 `json:"first"`
	Last  uint64 `json:"last"`
}

// OfAuditEntry returns the JSON form of an audit entry. codeName gives the name of an error code,
// which differs between HTTP and the command line.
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
	Time      time.Time `json:"time" doc:"time on the cluster's clock"`
	Revision  uint64    `json:"revision" doc:"the cluster's revision after the event"`
	Kind      string    `json:"kind" doc:"the kind of entry, such as LEADER_ELECTED; later releases may add kinds"`
	Text      string    `json:"text" doc:"human-readable description, with the evidence"`
	Node      string    `json:"node,omitempty"`
	Namespace string    `json:"namespace,omitempty"`
	Agent     string    `json:"agent,omitempty"`
	Instance  string    `json:"instance,omitempty" doc:"the instance that owns the agent, lost it, or was rejected"`
	Other     string    `json:"other,omitempty" doc:"the previous, next or current owner, or the previous leader, depending on kind"`
	Name      string    `json:"name,omitempty" doc:"a condition's name, or a node's software version"`
	Number    uint64    `json:"number,omitempty" doc:"a term, a feature level or a version"`
	Since     time.Time `json:"since,omitzero" doc:"start time, for an entry that covers a period"`
	Reason    string    `json:"reason,omitempty"`
	Count     uint64    `json:"count" doc:"number of occurrences"`
	Until     time.Time `json:"until,omitzero" doc:"end of the period in which occurrences were counted"`
}

// OfMoment returns the JSON form of an event in the cluster history.
func OfMoment(m client.Moment) Moment {
	return Moment{
		Sequence: m.Sequence, Time: m.Time.UTC(), Revision: uint64(m.Revision), Kind: m.Kind.String(), Text: m.Text, Node: m.Node,
		Namespace: m.Agent.Namespace, Agent: m.Agent.Name, Instance: m.Instance, Other: m.Other, Name: m.Name, Number: m.Number,
		Since: m.Since.UTC(), Reason: m.Reason, Count: m.Count, Until: m.Until.UTC(),
	}
}
