// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/rpc/jsonview"
)

// Package jsonview defines the JSON forms that the command line shares with the HTTP API. This file
// lists every key that the command line has released in a different form. Each type embeds the
// shared form, and its own fields replace the keys of the same name. A new key belongs in package
// jsonview, not here.
//
// The command line also uses different names for error codes in the audit log: see printAudit in
// package authcmd.

// These aliases are for embedding: a field named Version would hide the field Version of a view.
type (
	sharedVersion = jsonview.Version
	sharedAgent   = jsonview.Agent
	sharedEffect  = jsonview.Effect
	sharedMessage = jsonview.Message
)

// versionView is the JSON form of a version. It refers to other versions as strings, and uses ""
// for missing values.
type versionView struct {
	sharedVersion
	CreatedAt   string   `json:"created_at"`
	Origin      string   `json:"origin"`
	DerivedFrom []string `json:"derived_from"`
	Txn         string   `json:"txn"`
}

func viewVersion(v hawser.Version) versionView {
	return versionView{jsonview.OfVersion(v), timestamp(v.CreatedAt), originText(v), refTexts(v.DerivedFrom), v.Txn}
}

// agentView is the JSON form of an agent. The version of a deleted agent is null.
type agentView struct {
	sharedAgent
	CreatedAt string       `json:"created_at"`
	Version   *versionView `json:"version"`
}

func viewAgent(a hawser.Agent) agentView {
	return agentView{jsonview.OfAgent(a), timestamp(a.CreatedAt), jsonview.Optional(a.Version, viewVersion)}
}

type stateDiffView struct {
	jsonview.Difference
	From versionView `json:"from"`
	To   versionView `json:"to"`
}

func viewStateDiff(d client.Diff) stateDiffView {
	return stateDiffView{jsonview.OfDifference(d), viewVersion(d.From), viewVersion(d.To)}
}

// statusView is the JSON form of a status. The generation is a number, and a missing time is "".
type statusView struct {
	jsonview.Status
	Generation  uint64 `json:"generation"`
	MachineTime string `json:"machine_time"`
	StartedAt   string `json:"started_at"`
}

func viewStatus(s client.Status) statusView {
	return statusView{jsonview.OfStatus(s), uint64(s.Generation), timestamp(s.MachineTime), timestamp(s.StartedAt)}
}

type holdingView struct {
	jsonview.Holding
	Holders []holderView `json:"holders"`
}

// holderView is the JSON form of a holder. Fence is a number, and FenceString is for parsers that
// use floating-point numbers.
type holderView struct {
	jsonview.Holder
	Fence       uint64 `json:"fence"`
	FenceString string `json:"fence_string"`
	TTLText     string `json:"ttl"`
	Reason      string `json:"reason,omitempty"`
}

func viewHolding(h hawser.Holding) holdingView {
	return holdingView{jsonview.OfHolding(h), jsonview.All(h.Holders, func(h hawser.Holder) holderView {
		return holderView{jsonview.OfHolder(h), h.Token, number(h.Token), h.TTL.String(), h.Reason}
	})}
}

// eventView is the JSON form of an event. It encodes the fence as [HolderView] does, and adds the
// cursor that HTTP sends as the event ID.
type eventView struct {
	jsonview.Event
	Fence       uint64 `json:"fence,omitempty"`
	FenceString string `json:"fence_string,omitempty"`
	Cursor      string `json:"cursor,omitempty"`
}

func viewEvent(e hawser.Event, cursor string) eventView {
	return eventView{jsonview.OfEvent(e), e.Token, optional(e.Token), cursor}
}

// effectView is the JSON form of an effect. The ID has the key "effect", and fields that an open
// effect lacks are omitted.
type effectView struct {
	sharedEffect
	Effect  string `json:"effect"`
	Version uint64 `json:"version,omitempty"`
	Reason  string `json:"reason,omitempty"`
}

func viewEffect(e hawser.Effect) effectView {
	return effectView{jsonview.OfEffect(e), e.ID, e.Version, e.Reason}
}

// messageView is the JSON form of a message. It has its own keys for the number, the ID and the
// sender. The payload is always base64.
type messageView struct {
	sharedMessage
	Message     uint64 `json:"message"`
	RequestID   string `json:"request_id,omitempty"`
	FromAgent   string `json:"from_agent,omitempty"`
	FromVersion uint64 `json:"from_version,omitempty"`
	// Text is the payload if it is UTF-8.
	Text    string `json:"text,omitempty"`
	Payload []byte `json:"payload"`
}

func viewMessage(m hawser.Message) messageView {
	v := messageView{jsonview.OfMessage(m), m.Number, m.ID.String(), m.From.Agent.Name, m.From.Number, "", append([]byte{}, m.Payload...)}
	if utf8.Valid(m.Payload) {
		v.Text = string(m.Payload)
	}
	v.Bytes = nil // Payload replaces it
	return v
}

// viewHealth returns the JSON form of h. The agent's name includes its namespace, and the role is
// "waits" instead of "waiting".
func viewHealth(h hawser.InstanceHealth) jsonview.Health {
	v := jsonview.OfHealth(h)
	v.Agent, v.Role = h.Agent.String(), roleOf(h)
	return v
}

// anomalyView is the JSON form of an anomaly. An anomaly that an instance reported has no time.
type anomalyView struct {
	jsonview.Anomaly
	Instance string    `json:"instance,omitempty"`
	Since    time.Time `json:"since,omitzero"`
}

// rollbackView is the JSON form of a rollback report. A missing time is "".
type rollbackView struct {
	jsonview.RollbackReport
	Time string `json:"time"`
}

func viewRollback(r hawser.RollbackReport) rollbackView {
	return rollbackView{jsonview.OfRollbackReport(r), timestamp(r.Time)}
}

// limitedView is the JSON form of limits. It omits the usage if the cluster does not track it.
type limitedView struct {
	jsonview.Limited
	Used *jsonview.LimitValues `json:"used,omitempty"`
}

func viewLimited(l client.Limited) limitedView {
	v := limitedView{Limited: jsonview.OfLimited(l)}
	if l.Limits.StoresLess() {
		v.Used = &v.Limited.Used
	}
	return v
}

// retentionView is the JSON form of retention rules. The source of the default rules is null.
type retentionView struct {
	jsonview.Retention
	Source *jsonview.Policy `json:"source"`
}

func viewRetention(r client.EffectiveRetention) retentionView {
	v := jsonview.OfRetention(r)
	return retentionView{v, v.Source}
}

// explanationView is the JSON form of an access explanation. A missing rule is null.
type explanationView struct {
	jsonview.Explanation
	Rule *jsonview.AccessRule `json:"rule"`
}

func viewExplanation(x client.AccessExplanation) explanationView {
	v := jsonview.OfExplanation(x)
	return explanationView{v, v.Rule}
}

// tokenView is the JSON form of a token. A missing expiry is null. Token is the secret, which only
// "token create" prints.
type tokenView struct {
	jsonview.AccessToken
	ExpiresAt *time.Time `json:"expires_at"`
	Token     string     `json:"token,omitempty"`
}

func viewToken(t client.AccessToken) tokenView {
	v := tokenView{AccessToken: jsonview.OfAccessToken(t)}
	if !t.ExpiresAt.IsZero() {
		v.ExpiresAt = new(t.ExpiresAt.UTC())
	}
	return v
}

// printVersion prints one version, as JSON or as a table of fields.
func (p *program) printVersion(json bool, v hawser.Version) error {
	if json {
		return p.writeJSON(viewVersion(v))
	}
	return fields(p.stdout,
		"agent", v.Agent.String(), "version", number(v.Number), "size", strconv.FormatInt(v.Size, 10),
		"stored size", strconv.FormatInt(v.StoredSize, 10), "sha256", v.SHA256.String(), "parent", optional(v.Parent),
		"epoch", optional(v.Epoch), "instance", v.Instance, "labels", labelList(v.Labels), "content type", v.ContentType,
		"schema", v.Schema, "created at", timestamp(v.CreatedAt), "revision", number(uint64(v.Revision)), "state", stateText(v),
		"repeats", originText(v), "derived from", strings.Join(refTexts(v.DerivedFrom), ", "))
}
