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

// TxnIDToProto returns id as a message.
func TxnIDToProto(id hawser.TxnID) *hawserv1.TransactionID {
	return &hawserv1.TransactionID{Namespace: id.Namespace, Id: id.ID}
}

// TxnIDFromProto returns the transaction that m names. Errors match
// hawser.ErrInvalid.
func TxnIDFromProto(m *hawserv1.TransactionID) (hawser.TxnID, error) {
	id := txnIDFromNode(m)
	if id.Namespace == "" {
		id.Namespace = hawser.DefaultNamespace
	}
	return id, id.Check()
}

func txnIDFromNode(m *hawserv1.TransactionID) hawser.TxnID {
	return hawser.TxnID{Namespace: m.GetNamespace(), ID: m.GetId()}
}

// TxnToProto returns t as a message.
func TxnToProto(t hawser.TxnInfo) *hawserv1.Transaction {
	m := &hawserv1.Transaction{
		Id: TxnIDToProto(t.ID), State: hawserv1.TransactionState(t.State), Done: t.Done, Manual: t.Manual, BegunAt: timestamppb.New(t.BegunAt),
		DeadlineAt: timestamppb.New(t.DeadlineAt), Reason: t.Reason, Revision: uint64(t.Revision), Kept: t.Kept,
		Once: t.Once, Repeated: t.Repeated, Undone: t.Undone, EarlierCommits: t.EarlierCommits, Attempt: t.Attempt,
		PartlyUndone: t.PartlyUndone, UndoAcknowledged: t.UndoAcknowledged, Permitted: t.Permitted,
	}
	if !t.DecidedAt.IsZero() {
		m.DecidedAt = timestamppb.New(t.DecidedAt)
	}
	for _, p := range t.Participants {
		m.Participants = append(m.Participants, &hawserv1.TransactionParticipant{
			Agent: AgentToProto(p.Agent), Vote: hawserv1.TransactionVote(p.Vote), Reason: p.Reason, Epoch: p.Epoch, Version: p.Version,
			Acknowledged: p.Acknowledged, Resolved: p.Resolved, WaitingFor: p.Waiting.ID, Undone: p.Undone,
			UndoneBy: uint64(p.UndoneBy), ExternalWork: p.ExternalWork,
		})
	}
	return m
}

// TxnFromProto converts a transaction in a response.
func TxnFromProto(m *hawserv1.Transaction) hawser.TxnInfo {
	t := hawser.TxnInfo{
		ID: txnIDFromNode(m.GetId()), State: hawser.TxnState(m.GetState()), Done: m.GetDone(), Manual: m.GetManual(), BegunAt: timeFromProto(m.GetBegunAt()),
		DeadlineAt: timeFromProto(m.GetDeadlineAt()), Reason: m.GetReason(), Revision: hawser.Revision(m.GetRevision()), Kept: m.GetKept(),
		Once: m.GetOnce(), Repeated: m.GetRepeated(), Undone: m.GetUndone(), EarlierCommits: m.GetEarlierCommits(), Attempt: m.GetAttempt(),
		PartlyUndone: m.GetPartlyUndone(), UndoAcknowledged: m.GetUndoAcknowledged(), Permitted: m.GetPermitted(),
	}
	if m.GetDecidedAt() != nil {
		t.DecidedAt = timeFromProto(m.GetDecidedAt())
	}
	for _, p := range m.GetParticipants() {
		participant := hawser.TxnParticipant{
			Agent: agentFromNode(p.GetAgent()), Vote: hawser.Vote(p.GetVote()), Reason: p.GetReason(), Epoch: p.GetEpoch(), Version: p.GetVersion(),
			Acknowledged: p.GetAcknowledged(), Resolved: p.GetResolved(), Undone: p.GetUndone(),
			UndoneBy: hawser.Revision(p.GetUndoneBy()), ExternalWork: p.GetExternalWork(),
		}
		if p.GetWaitingFor() != "" {
			participant.Waiting = hawser.TxnID{Namespace: t.ID.Namespace, ID: p.GetWaitingFor()}
		}
		t.Participants = append(t.Participants, participant)
	}
	return t
}

// TxnLogToProto returns s as a response.
func TxnLogToProto(h *hawserv1.Header, s hawser.TxnLogStatus) *hawserv1.ShowTransactionLogResponse {
	m := &hawserv1.ShowTransactionLogResponse{
		Header: h, Keep: durationpb.New(s.Keep), MaxBytes: s.MaxBytes,
		Entries: s.Entries, Bytes: s.Bytes, ProtectedBytes: s.ProtectedBytes, Shortened: s.Shortened, Full: s.Full,
	}
	if !s.Since.IsZero() {
		m.Since = timestamppb.New(s.Since)
	}
	return m
}

// TxnLogFromProto converts the response about a namespace's transaction log.
func TxnLogFromProto(namespace string, m *hawserv1.ShowTransactionLogResponse) hawser.TxnLogStatus {
	s := hawser.TxnLogStatus{
		Namespace: namespace, Keep: m.GetKeep().AsDuration(), MaxBytes: m.GetMaxBytes(),
		Entries: m.GetEntries(), Bytes: m.GetBytes(), ProtectedBytes: m.GetProtectedBytes(), Shortened: m.GetShortened(), Full: m.GetFull(),
	}
	if m.GetSince() != nil {
		s.Since = timeFromProto(m.GetSince())
	}
	return s
}

// TimeFromProto converts a time on the cluster's clock to Unix nanoseconds. It returns 0 for a nil
// or out-of-range time.
func TimeFromProto(m *timestamppb.Timestamp) int64 {
	if m == nil || !m.IsValid() {
		return 0
	}
	t := m.AsTime()
	if t.Before(time.Unix(0, 0)) || t.Year() > 2200 {
		return 0
	}
	return t.UnixNano()
}
