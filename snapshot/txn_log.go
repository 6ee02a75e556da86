// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

import "github.com/hawserdb/hawser"

// TxnLogMarker declares that the items come from a cluster that keeps transaction logs. It follows
// the items of [Access], and precedes all others. It gives an archive format 5, and lets a cluster
// that would lose the logs refuse an import at its start.
type TxnLogMarker struct {
	// Fences declares that each [Agent] records whether it is fenced. It gives the archive format 6.
	Fences bool
	// Steps declares that the archive contains the step commits. It gives the archive format 7, and
	// requires Fences.
	Steps bool
	// Origin is the cluster ID from which the idempotency keys of effects are derived. It requires Steps.
	// The origin of an earlier format is [Header].ClusterID.
	Origin [16]byte
}

// TxnLog holds the settings and the reach of a namespace's transaction log.
type TxnLog struct {
	Namespace string
	// Keep is in nanoseconds.
	Keep     int64
	MaxBytes uint64
	// Since is the time from which the log has every decision. Evicted is the time of the newest
	// decision that was removed because of MaxBytes. Both are Unix nanoseconds, 0 for never.
	Since, Evicted int64
}

// TxnRollback records that version Made of a participant is a copy of its version To. These records
// determine whether a commit is undone.
type TxnRollback struct {
	Agent    hawser.AgentID
	Made, To uint64
	// Time is in Unix nanoseconds.
	Time     int64
	Revision uint64
}

// Decision is an entry of a transaction log. It shows every participant as acknowledged, and Past is
// not set. A [Transaction] with the same ID and BegunAt has the actual acknowledgements.
type Decision struct{ Transaction }

// TxnRepeat determines how a cluster answers a later request with a transaction's ID.
type TxnRepeat struct {
	// Content identifies the participants and payloads.
	Content hawser.Hash
	// Once is set if the ID must not commit again.
	Once bool
	// EarlierCommits counts the earlier commits with the ID.
	EarlierCommits uint64
	// Joined is the latest deadline of the other requests that waited for the transaction, or 0.
	Joined int64
}

// TxnUndo holds the data that matters once a rollback has undone a commit.
type TxnUndo struct {
	// PreviousTime and PreviousRev locate the previous commit with the ID in the log. Both are 0 if there
	// is none, or if the transaction began below feature level 8.
	PreviousTime int64
	PreviousRev  uint64
	// Acknowledged is the revision at which an operator acknowledged that the commit is partly undone, or 0.
	Acknowledged uint64
	// Permitted is set if an operator has permitted one more commit of the ID after this commit.
	Permitted bool
}

// NeedsTxnLog reports whether item needs archive format 5.
func NeedsTxnLog(item Item) bool {
	switch item := item.(type) {
	case *TxnLogMarker, *TxnLog, *TxnRollback, *Decision, *KeptInboxes, *KeptMessage:
		return true
	case *Version:
		return item.Txn != "" || item.Resumes != 0
	case *Inbox:
		return item.Reset != 0
	case *Transaction:
		return item.Repeat != TxnRepeat{}
	}
	return false
}

// WithoutTxnLog returns item as the formats below 5 contain it, or nil if they omit it. It does not
// modify item.
func WithoutTxnLog(item Item) Item {
	if !NeedsTxnLog(item) {
		return WithoutFences(item)
	}
	switch item := item.(type) {
	case *Version:
		older := *item
		older.Txn, older.Resumes = "", 0
		return &older
	case *Inbox:
		return &Inbox{ID: item.ID, Last: item.Last}
	case *Transaction:
		older := *item
		older.Repeat = TxnRepeat{}
		older.Undo = TxnUndo{}
		older.Attempt = 0
		return &older
	}
	return nil
}

// checkFormat returns an error if item needs a later format than h has.
func (h Header) checkFormat(item Item) error {
	if !h.TxnLog && NeedsTxnLog(item) {
		return corruptItem("this %s item requires archive format %d", item.itemType(), txnLogFormat)
	}
	if !h.Fences && NeedsFences(item) {
		return corruptItem("this %s item requires archive format %d", item.itemType(), fenceFormat)
	}
	if !h.Steps && NeedsSteps(item) {
		return corruptItem("this %s item requires archive format %d", item.itemType(), stepFormat)
	}
	return nil
}

func (*TxnLogMarker) itemType() itemType { return typeTxnLogMarker }
func (*TxnLog) itemType() itemType       { return typeTxnLog }
func (*TxnRollback) itemType() itemType  { return typeTxnRollback }
func (*Decision) itemType() itemType     { return typeDecision }

// stepsMarker begins the body of a marker of format 7. The origin follows it.
const stepsMarker = 2

func (m *TxnLogMarker) fields(f *fields) {
	rest := f.Buffer()
	setDecoded(f, &m.Steps, len(rest) == 1+len(m.Origin) && rest[0] == stepsMarker)
	if !m.Steps {
		f.trailingFlag(&m.Fences)
		return
	}
	setDecoded(f, &m.Fences, true)
	f.Byte(new(byte(stepsMarker)))
	f.Raw(m.Origin[:])
}

func (l *TxnLog) fields(f *fields) {
	f.names(&l.Namespace)
	f.Int63(&l.Keep)
	f.Uint(&l.MaxBytes)
	f.Int63(&l.Since, &l.Evicted)
	f.check(l.Keep > 0 && l.MaxBytes > 0, "a limit is zero")
}

func (r *TxnRollback) fields(f *fields) {
	f.names(&r.Agent.Namespace, &r.Agent.Name)
	f.counters(&r.Made, &r.To, &r.Revision)
	f.Int63(&r.Time)
	f.check(r.To < r.Made, "its target is not an earlier version")
}

func (d *Decision) fields(f *fields) {
	d.Transaction.fields(f)
	f.check(d.State.Decided() && !d.Past, "it is undecided, or marked as remembered")
}

func (r *TxnRepeat) fields(f *fields) {
	f.Raw(r.Content[:])
	f.flags(&r.Once)
	f.counters(&r.EarlierCommits)
	f.Int63(&r.Joined)
	f.check(r.Content != hawser.Hash{}, "the hash of its content is zero")
}

func (u *TxnUndo) fields(f *fields) {
	f.Int63(&u.PreviousTime)
	f.counters(&u.PreviousRev, &u.Acknowledged)
	f.flags(&u.Permitted)
	f.check(*u != TxnUndo{}, "its undo is empty")
}
