// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdutil

import (
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/app/jsonview"
)

// The views embed these aliases instead of the jsonview types. Embedding jsonview.Version directly
// would create a field named Version, which conflicts with the views' own fields.
type (
	sharedVersion = jsonview.Version
	sharedAgent   = jsonview.Agent
	sharedEffect  = jsonview.Effect
	sharedMessage = jsonview.Message
)

// VersionView is the JSON form of a version. It refers to other versions as strings, and uses ""
// for missing values.
type VersionView struct {
	sharedVersion
	CreatedAt   string   `json:"created_at"`
	Origin      string   `json:"origin"`
	DerivedFrom []string `json:"derived_from"`
	Txn         string   `json:"txn"`
}

// NewVersionView returns the JSON form of v.
func NewVersionView(v hawser.Version) VersionView {
	return VersionView{jsonview.OfVersion(v), FormatTimestamp(v.CreatedAt), formatOrigin(v), formatRefs(v.DerivedFrom), v.Txn}
}

// AgentView is the JSON form of an agent. The version of a deleted agent is null.
type AgentView struct {
	sharedAgent
	CreatedAt string       `json:"created_at"`
	Version   *VersionView `json:"version"`
}

// NewAgentView returns the JSON form of a.
func NewAgentView(a hawser.Agent) AgentView {
	return AgentView{jsonview.OfAgent(a), FormatTimestamp(a.CreatedAt), jsonview.Optional(a.Version, NewVersionView)}
}

// StateDiffView is the JSON form of a diff. Its versions have the form of [VersionView].
type StateDiffView struct {
	jsonview.Difference
	From VersionView `json:"from"`
	To   VersionView `json:"to"`
}

// NewStateDiffView returns the JSON form of d.
func NewStateDiffView(d client.Diff) StateDiffView {
	return StateDiffView{jsonview.OfDifference(d), NewVersionView(d.From), NewVersionView(d.To)}
}

// StatusView is the JSON form of a status. The generation is a number, and a missing time is "".
type StatusView struct {
	jsonview.Status
	Generation  uint64 `json:"generation"`
	MachineTime string `json:"machine_time"`
	StartedAt   string `json:"started_at"`
}

// NewStatusView returns the JSON form of s.
func NewStatusView(s client.Status) StatusView {
	return StatusView{jsonview.OfStatus(s), uint64(s.Generation), FormatTimestamp(s.MachineTime), FormatTimestamp(s.StartedAt)}
}

// HoldingView is the JSON form of a claim or lock with its holders.
type HoldingView struct {
	jsonview.Holding
	Holders []HolderView `json:"holders"`
}

// HolderView is the JSON form of a holder. Fence is a number, and FenceString is for parsers that
// use floating-point numbers.
type HolderView struct {
	jsonview.Holder
	Fence       uint64 `json:"fence"`
	FenceString string `json:"fence_string"`
	TTLText     string `json:"ttl"`
	Reason      string `json:"reason,omitempty"`
}

// NewHoldingView returns the JSON form of h.
func NewHoldingView(h hawser.Holding) HoldingView {
	return HoldingView{jsonview.OfHolding(h), jsonview.All(h.Holders, func(h hawser.Holder) HolderView {
		return HolderView{jsonview.OfHolder(h), h.Token, FormatUint(h.Token), h.TTL.String(), h.Reason}
	})}
}

// EventView is the JSON form of an event. It encodes the fence as [HolderView] does, and includes
// the cursor for resuming the watch.
type EventView struct {
	jsonview.Event
	Fence       uint64 `json:"fence,omitempty"`
	FenceString string `json:"fence_string,omitempty"`
	Cursor      string `json:"cursor,omitempty"`
}

// NewEventView returns the JSON form of e with its cursor.
func NewEventView(e hawser.Event, cursor string) EventView {
	return EventView{jsonview.OfEvent(e), e.Token, FormatNonZero(e.Token), cursor}
}

// EffectView is the JSON form of an effect. The ID has the key "effect", and fields that an open
// effect lacks are omitted.
type EffectView struct {
	sharedEffect
	Effect  string `json:"effect"`
	Version uint64 `json:"version,omitempty"`
	Reason  string `json:"reason,omitempty"`
}

// NewEffectView returns the JSON form of e.
func NewEffectView(e hawser.Effect) EffectView {
	return EffectView{jsonview.OfEffect(e), e.ID, e.Version, e.Reason}
}

// MessageView is the JSON form of a message. Its keys for the number, the ID and the sender differ
// from those of the HTTP API. The payload is always base64.
type MessageView struct {
	sharedMessage
	Message     uint64 `json:"message"`
	RequestID   string `json:"request_id,omitempty"`
	FromAgent   string `json:"from_agent,omitempty"`
	FromVersion uint64 `json:"from_version,omitempty"`
	// Text is the payload if it is UTF-8.
	Text    string `json:"text,omitempty"`
	Payload []byte `json:"payload"`
}

// NewMessageView returns the JSON form of m.
func NewMessageView(m hawser.Message) MessageView {
	v := MessageView{jsonview.OfMessage(m), m.Number, m.ID.String(), m.From.Agent.Name, m.From.Number, "", append([]byte{}, m.Payload...)}
	if utf8.Valid(m.Payload) {
		v.Text = string(m.Payload)
	}
	v.Bytes = nil // the Payload field already contains these bytes
	return v
}

// NewHealthView returns the JSON form of h. The agent's name includes its namespace, and the role is
// "waits" instead of "waiting".
func NewHealthView(h hawser.InstanceHealth) jsonview.Health {
	v := jsonview.OfHealth(h)
	v.Agent, v.Role = h.Agent.String(), HealthRole(h)
	return v
}

// AnomalyView is the JSON form of an anomaly. An anomaly that an instance reported has no time.
type AnomalyView struct {
	jsonview.Anomaly
	Instance string    `json:"instance,omitempty"`
	Since    time.Time `json:"since,omitzero"`
}

// RollbackView is the JSON form of a rollback report. A missing time is "".
type RollbackView struct {
	jsonview.RollbackReport
	Time string `json:"time"`
}

// NewRollbackView returns the JSON form of r.
func NewRollbackView(r hawser.RollbackReport) RollbackView {
	return RollbackView{jsonview.OfRollbackReport(r), FormatTimestamp(r.Time)}
}

// LimitedView is the JSON form of limits. It omits the usage if the cluster does not track it.
type LimitedView struct {
	jsonview.Limited
	Used *jsonview.LimitValues `json:"used,omitempty"`
}

// NewLimitedView returns the JSON form of l.
func NewLimitedView(l client.Limited) LimitedView {
	v := LimitedView{Limited: jsonview.OfLimited(l)}
	if l.Limits.StoresLess() {
		v.Used = &v.Limited.Used
	}
	return v
}

// RetentionView is the JSON form of retention rules. The source of the default rules is null.
type RetentionView struct {
	jsonview.Retention
	Source *jsonview.Policy `json:"source"`
}

// NewRetentionView returns the JSON form of r.
func NewRetentionView(r client.EffectiveRetention) RetentionView {
	v := jsonview.OfRetention(r)
	return RetentionView{v, v.Source}
}

// ExplanationView is the JSON form of an access explanation. A missing rule is null.
type ExplanationView struct {
	jsonview.Explanation
	Rule *jsonview.AccessRule `json:"rule"`
}

// NewExplanationView returns the JSON form of x.
func NewExplanationView(x client.AccessExplanation) ExplanationView {
	v := jsonview.OfExplanation(x)
	return ExplanationView{v, v.Rule}
}

// TokenView is the JSON form of a token. A missing expiry is null. Token is the secret, which only
// "token create" prints.
type TokenView struct {
	jsonview.AccessToken
	ExpiresAt *time.Time `json:"expires_at"`
	Token     string     `json:"token,omitempty"`
}

// NewTokenView returns the JSON form of t, without the secret.
func NewTokenView(t client.AccessToken) TokenView {
	v := TokenView{AccessToken: jsonview.OfAccessToken(t)}
	if !t.ExpiresAt.IsZero() {
		v.ExpiresAt = new(t.ExpiresAt.UTC())
	}
	return v
}

// PrintVersion prints one version, as JSON or as a table of fields.
func PrintVersion(env *Env, json bool, v hawser.Version) error {
	if json {
		return env.WriteJSON(NewVersionView(v))
	}
	return WriteFields(env.Stdout,
		"agent", v.Agent.String(), "version", FormatUint(v.Number), "size", strconv.FormatInt(v.Size, 10),
		"stored size", strconv.FormatInt(v.StoredSize, 10), "sha256", v.SHA256.String(), "parent", FormatNonZero(v.Parent),
		"epoch", FormatNonZero(v.Epoch), "instance", v.Instance, "labels", FormatLabels(v.Labels), "content type", v.ContentType,
		"schema", v.Schema, "created at", FormatTimestamp(v.CreatedAt), "revision", FormatUint(uint64(v.Revision)), "state", FormatVersionState(v),
		"repeats", formatOrigin(v), "derived from", strings.Join(formatRefs(v.DerivedFrom), ", "), "transaction", v.Txn)
}
