// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package wire

import (
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

// AgentToProto returns a as a message.
func AgentToProto(a hawser.AgentID) *hawserv1.Agent {
	return &hawserv1.Agent{Namespace: a.Namespace, Name: a.Name}
}

// AgentFromProto returns the agent that m names, in canonical form. Errors
// match hawser.ErrInvalid.
func AgentFromProto(m *hawserv1.Agent) (hawser.AgentID, error) {
	return hawser.NewAgentID(m.GetNamespace(), m.GetName())
}

// agentFromNode converts an agent in a response, which is already canonical.
func agentFromNode(m *hawserv1.Agent) hawser.AgentID {
	return hawser.AgentID{Namespace: m.GetNamespace(), Name: m.GetName()}
}

// RefToProto returns r as a message.
func RefToProto(r hawser.VersionRef) *hawserv1.VersionRef {
	return &hawserv1.VersionRef{Agent: AgentToProto(r.Agent), Number: r.Number}
}

// RefFromProto returns the version that m names; it need not exist. Errors
// match hawser.ErrInvalid.
func RefFromProto(m *hawserv1.VersionRef) (hawser.VersionRef, error) {
	agent, err := AgentFromProto(m.GetAgent())
	if err == nil && m.GetNumber() == 0 {
		err = &hawser.Error{Code: hawser.CodeInvalid, Op: "version", Key: agent.String(), Msg: "the version number must be at least 1"}
	}
	return hawser.VersionRef{Agent: agent, Number: m.GetNumber()}, err
}

// refFromNode converts a version reference in a response. It returns the zero value if m is nil.
func refFromNode(m *hawserv1.VersionRef) hawser.VersionRef {
	if m == nil {
		return hawser.VersionRef{}
	}
	return hawser.VersionRef{Agent: agentFromNode(m.GetAgent()), Number: m.GetNumber()}
}

// RulesToProto returns r as a message.
func RulesToProto(r hawser.Retention) *hawserv1.RetentionRules {
	m := &hawserv1.RetentionRules{
		KeepLast: r.KeepLast, KeepWithin: durationpb.New(r.KeepWithin),
		KeepHourly: r.KeepHourly, KeepDaily: r.KeepDaily, KeepWeekly: r.KeepWeekly,
	}
	if r.ExpireAfter != 0 {
		m.ExpireAfter = durationpb.New(r.ExpireAfter)
	}
	if r.ExpireFinishedAfter != 0 {
		m.ExpireFinishedAfter = durationpb.New(r.ExpireFinishedAfter)
	}
	return m
}

// RulesFromProto converts retention rules. Negative durations become zero.
func RulesFromProto(m *hawserv1.RetentionRules) hawser.Retention {
	return hawser.Retention{
		KeepLast: m.GetKeepLast(), KeepWithin: max(m.GetKeepWithin().AsDuration(), 0),
		KeepHourly: m.GetKeepHourly(), KeepDaily: m.GetKeepDaily(), KeepWeekly: m.GetKeepWeekly(),
		ExpireAfter: max(m.GetExpireAfter().AsDuration(), 0), ExpireFinishedAfter: max(m.GetExpireFinishedAfter().AsDuration(), 0),
	}
}

// VersionToProto returns v as a message.
func VersionToProto(v hawser.Version) *hawserv1.Version {
	all := &struct { // allocate the message and its fixed submessages together
		version hawserv1.Version
		agent   hawserv1.Agent
		created timestamppb.Timestamp
		sha     hawser.Hash
	}{sha: v.SHA256}
	m := &all.version
	m.Number, m.Size, m.Sha256, m.Parent, m.Epoch = v.Number, uint64(v.Size), all.sha[:], v.Parent, v.Epoch
	m.Instance, m.Labels, m.ContentType, m.Schema = v.Instance, v.Labels, v.ContentType, v.Schema
	m.Revision, m.State, m.StoredSize = uint64(v.Revision), hawserv1.VersionState(v.State), uint64(v.StoredSize)
	m.Pinned, m.Txn, m.MovedMessages = v.Pinned, v.Txn, v.MovedMessages
	m.Tags, m.LostTags, m.Order, m.Resumes = v.Tags, v.LostTags, v.Order, v.Resumes
	for _, ref := range v.DerivedFrom {
		m.DerivedFrom = append(m.DerivedFrom, RefToProto(ref))
	}
	if !v.Origin.IsZero() {
		m.Origin = RefToProto(v.Origin)
	}
	if !v.Agent.IsZero() {
		m.Agent = &all.agent
		m.Agent.Namespace, m.Agent.Name = v.Agent.Namespace, v.Agent.Name
	}
	if !v.CreatedAt.IsZero() {
		m.CreatedAt = &all.created
		m.CreatedAt.Seconds, m.CreatedAt.Nanos = v.CreatedAt.Unix(), int32(v.CreatedAt.Nanosecond()) //nolint:gosec // nanoseconds are below 1e9
	}
	return m
}

// VersionFromProto converts a version in a response. It returns the zero Version if m is nil.
func VersionFromProto(m *hawserv1.Version) hawser.Version {
	if m == nil {
		return hawser.Version{}
	}
	v := hawser.Version{
		Agent:       agentFromNode(m.GetAgent()),
		Number:      m.GetNumber(),
		Size:        int64(m.GetSize()),
		Parent:      m.GetParent(),
		Epoch:       m.GetEpoch(),
		Instance:    m.GetInstance(),
		Labels:      m.GetLabels(),
		ContentType: m.GetContentType(),
		Schema:      m.GetSchema(),
		CreatedAt:   timeFromProto(m.GetCreatedAt()),
		Revision:    hawser.Revision(m.GetRevision()),
		State:       hawser.VersionState(m.GetState()),
		StoredSize:  int64(m.GetStoredSize()),
		Pinned:      m.GetPinned(),
		Txn:         m.GetTxn(),
		Origin:      refFromNode(m.GetOrigin()),

		MovedMessages: m.GetMovedMessages(),
		Tags:          m.GetTags(),
		LostTags:      m.GetLostTags(),
		Order:         m.GetOrder(),
		Resumes:       m.GetResumes(),
	}
	for _, ref := range m.GetDerivedFrom() {
		v.DerivedFrom = append(v.DerivedFrom, refFromNode(ref))
	}
	copy(v.SHA256[:], m.GetSha256())
	return v
}

func timeFromProto(t *timestamppb.Timestamp) time.Time {
	if t == nil {
		return time.Time{}
	}
	return t.AsTime()
}

// AgentInfoToProto returns a as a message.
func AgentInfoToProto(a hawser.Agent) *hawserv1.AgentInfo {
	m := &hawserv1.AgentInfo{
		Agent:      AgentToProto(a.ID),
		Head:       a.Head,
		Versions:   a.Versions,
		StoredSize: uint64(a.StoredSize),
		CreatedAt:  timestamppb.New(a.CreatedAt),
		Epoch:      a.Epoch,
		Owner:      a.Owner,
		Fenced:     a.Fenced,
	}
	if a.Version != nil {
		m.Version = VersionToProto(*a.Version)
	}
	if e := a.LastError; e != nil {
		m.LastError = &hawserv1.LastError{Text: e.Text, Instance: e.Instance, Since: timestamppb.New(e.Since), At: timestamppb.New(e.At)}
	}
	return m
}

// AgentInfoFromProto converts an agent's description in a response.
func AgentInfoFromProto(m *hawserv1.AgentInfo) hawser.Agent {
	a := hawser.Agent{
		ID:         agentFromNode(m.GetAgent()),
		Head:       m.GetHead(),
		Versions:   m.GetVersions(),
		StoredSize: int64(m.GetStoredSize()),
		CreatedAt:  timeFromProto(m.GetCreatedAt()),
		Epoch:      m.GetEpoch(),
		Owner:      m.GetOwner(),
		Fenced:     m.GetFenced(),
	}
	if m.GetVersion() != nil {
		v := VersionFromProto(m.GetVersion())
		a.Version = &v
	}
	if e := m.GetLastError(); e != nil {
		a.LastError = &hawser.LastError{Text: e.GetText(), Instance: e.GetInstance(), Since: timeFromProto(e.GetSince()), At: timeFromProto(e.GetAt())}
	}
	return a
}

// RequestToProto converts the fields of id that the request does not already contain. attempt is 0
// for the first attempt.
func RequestToProto(id hawser.RequestID, attempt uint32) *hawserv1.RequestID {
	return &hawserv1.RequestID{
		Nonce: id.Nonce[:], Generation: uint64(id.Generation), Seen: id.Seen, Attempt: attempt,
	}
}

// RequestFromProto rebuilds a request ID from m and the request's kind, agent and expected version.
// Errors match hawser.ErrInvalid.
func RequestFromProto(m *hawserv1.RequestID, kind hawser.RequestKind, agent hawser.AgentID, expect *uint64) (hawser.RequestID, error) {
	id := hawser.RequestID{
		Kind: kind, Agent: agent, Generation: hawser.Generation(m.GetGeneration()), Seen: m.GetSeen(), Expect: expect,
	}
	if len(m.GetNonce()) != len(id.Nonce) {
		return id, &hawser.Error{
			Code: hawser.CodeInvalid, Op: kind.String(), Key: agent.String(), Msg: "a request id with a 16-byte nonce is required",
		}
	}
	copy(id.Nonce[:], m.GetNonce())
	return id, nil
}

// LabelArchive is the label of a version that was restored from an archive. It names the archive.
const LabelArchive = "hawser.archive"
