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

// Package jsonview describes the answers that the command line shares with the HTTP API. This file lists
// every key that the command line has released in another form. Each type embeds the shared view, and
// its own fields replace the keys of the same name. A new key belongs in package jsonview, not here.
//
// The command line also names the code of a refusal in the audit trail differently: see printAudit.

// These aliases are for embedding: a field named Version would hide the field Version of a view.
type (
	sharedVersion = jsonview.Version
	sharedAgent   = jsonview.Agent
	sharedEffect  = jsonview.Effect
	sharedMessage = jsonview.Message
)

// versionView names other versions as text, and has "" for what is missing.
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

// agentView has null as the version of a deleted agent.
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

// statusView has the generation as a number, and "" for a missing time.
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

// holderView has the fence as a number. FenceString is for readers whose numbers are floating-point.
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

// eventView has the fence as holderView has it, and the cursor that HTTP sends as the event's id.
type eventView struct {
	jsonview.Event
	Fence       uint64 `json:"fence,omitempty"`
	FenceString string `json:"fence_string,omitempty"`
	Cursor      string `json:"cursor,omitempty"`
}

func viewEvent(e hawser.Event, cursor string) eventView {
	return eventView{jsonview.OfEvent(e), e.Token, optional(e.Token), cursor}
}

// effectView has the id under the key "effect", and leaves out what an open effect lacks.
type effectView struct {
	sharedEffect
	Effect  string `json:"effect"`
	Version uint64 `json:"version,omitempty"`
	Reason  string `json:"reason,omitempty"`
}

func viewEffect(e hawser.Effect) effectView {
	return effectView{jsonview.OfEffect(e), e.ID, e.Version, e.Reason}
}

// messageView has keys of its own for the number, the id and the sender. Its payload is always base64.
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
	v.Bytes = nil // Payload has them
	return v
}

// viewHealth names the agent with its namespace, and says "waits" for "waiting".
func viewHealth(h hawser.InstanceHealth) jsonview.Health {
	v := jsonview.OfHealth(h)
	v.Agent, v.Role = h.Agent.String(), roleOf(h)
	return v
}

// anomalyView may also be what an instance reports, which has no time.
type anomalyView struct {
	jsonview.Anomaly
	Instance string    `json:"instance,omitempty"`
	Since    time.Time `json:"since,omitzero"`
}

// rollbackView has "" for a missing time.
type rollbackView struct {
	jsonview.RollbackReport
	Time string `json:"time"`
}

func viewRollback(r hawser.RollbackReport) rollbackView {
	return rollbackView{jsonview.OfRollbackReport(r), timestamp(r.Time)}
}

// limitedView leaves out the usage where nothing counts it.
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

// retentionView has null as the source of the default rules.
type retentionView struct {
	jsonview.Retention
	Source *jsonview.Policy `json:"source"`
}

func viewRetention(r client.EffectiveRetention) retentionView {
	v := jsonview.OfRetention(r)
	return retentionView{v, v.Source}
}

// explanationView has null for no rule.
type explanationView struct {
	jsonview.Explanation
	Rule *jsonview.AccessRule `json:"rule"`
}

func viewExplanation(x client.AccessExplanation) explanationView {
	v := jsonview.OfExplanation(x)
	return explanationView{v, v.Rule}
}

// tokenView has null for no expiry. Token is the secret, which only "token create" shows.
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

// printVersion prints one version, as a table of fields or JSON.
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
