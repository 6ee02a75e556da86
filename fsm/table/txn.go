// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package table

import (
	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/txn"
)

// Txn is a transaction's row, including the pending changes of a [Tx].
type Txn struct {
	Row
	TxnRecord
}

// Txns describes how [Txn] rows are stored and cached.
var Txns = Family[hawser.TxnID, *Txn]{
	Prefix: PrefixTxn, What: "transaction", New: func(id hawser.TxnID) *Txn {
		return &Txn{ID: id}
	}, Cached: true,
}

// AppendKey implements [Keyed].
func (t *Txn) AppendKey(dst []byte) []byte { return TxnKey(dst, t.ID) }

// Exists implements [Keyed].
func (t *Txn) Exists() bool { return t.BegunRev != 0 }

// Fields implements [Record].
func (t *Txn) Fields(f *Fields) {
	id := t.ID
	t.TxnRecord.Fields(f)
	f.Check(t.ID == id && t.Check() == nil)
}

// TxnRecord is the stored form of a transaction.
type TxnRecord struct {
	txn.Txn
	// Digest identifies the begin request. It distinguishes a retry from another transaction with
	// the same ID.
	Digest hawser.Hash
	// BegunRev is the revision at which the transaction began, which orders the queues. It is 0 if
	// the transaction does not exist. For a transaction that has never had a record, it is the revision
	// before the decision. DecidedRev is the revision of the decision, or 0 while
	// undecided.
	BegunRev, DecidedRev uint64
	// Versions holds the version created for each participant, or 0.
	Versions []uint64
	// Repeat is zero if the transaction began below [Level7].
	Repeat TxnRepeat
	// Undo is zero below [Level8].
	Undo TxnUndo
	// ReviewAt is the time at which a sweep checks whether the undecided transaction can still get its
	// votes, or 0. It precedes the deadline, and is stored from [Level10] on.
	ReviewAt int64
	// Step is the step that has begun the undecided transaction, or zero. It is stored from [Level11] on.
	Step TxnStep
	// Attempt is the number that the leader has given the transaction, or 0. It is stored from [Level11] on.
	Attempt uint64
	// InMemory has the bit 1<<i set if participant i voted in memory when the undecided transaction got its
	// record. It is stored from [Level11] on.
	InMemory uint64
}

// HeldUntil returns the time until which a request that the transaction has answered can be retried.
func (t *TxnRecord) HeldUntil() int64 { return max(t.Deadline, t.Repeat.Joined) }

// VotesInMemory reports whether participant i is marked in InMemory.
func (t *TxnRecord) VotesInMemory(i int) bool { return t.InMemory&(1<<i) != 0 }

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

// Fields implements [Record].
func (u *TxnUndo) Fields(f *Fields) {
	f.Int63(&u.PreviousTime)
	f.Uint(&u.PreviousRev, &u.Acknowledged)
	f.Bool(&u.Permitted)
	f.Check(*u != TxnUndo{})
}

// TxnRepeat holds the data that decides how a later request with a transaction's ID is answered.
type TxnRepeat struct {
	// Content identifies the participants and payloads, regardless of their order and the deadline.
	Content hawser.Hash
	// Once is set if the ID must not commit again after this transaction has committed.
	Once bool
	// EarlierCommits counts the earlier commits with this ID.
	EarlierCommits uint64
	// Joined is the latest deadline of the other requests that waited for this transaction, or 0.
	Joined int64
}

// IsZero reports whether the transaction began below [Level7].
func (r *TxnRepeat) IsZero() bool { return r.Content == hawser.Hash{} }

// Fields implements [Record].
func (r *TxnRepeat) Fields(f *Fields) {
	f.Raw(r.Content[:])
	f.Bool(&r.Once)
	f.Uint(&r.EarlierCommits)
	f.Int63(&r.Joined)
}

// Fields implements [Record].
func (t *TxnRecord) Fields(f *Fields) {
	f.Format()
	f.String(&t.ID.Namespace, &t.ID.ID)
	hasReview := t.ReviewAt != 0
	hasStep := !t.Step.IsZero()
	hasAttempt := t.Attempt != 0
	Flags(f, &t.Manual, &hasReview, &hasStep, &hasAttempt)
	f.Byte((*byte)(&t.State))
	f.Raw(t.Digest[:])
	f.Int63(&t.Begun, &t.Deadline, &t.Decided)
	if hasReview {
		f.Int63(&t.ReviewAt)
		f.Check(t.ReviewAt != 0 && t.ReviewAt < t.Deadline && !t.State.Decided())
	}
	if hasStep {
		t.Step.Fields(f)
		f.Check(!t.State.Decided())
	}
	if hasAttempt {
		f.Uint(&t.Attempt, &t.InMemory)
		f.Check(t.Attempt != 0 && (t.InMemory == 0 || !t.State.Decided()))
	}
	f.Uint(&t.BegunRev, &t.DecidedRev)
	f.String(&t.Reason)
	participants := Items(f, minParticipant, &t.Participants)
	if f.Decoding() {
		t.Versions = make([]uint64, len(participants))
	}
	for i := range participants {
		p := &participants[i]
		f.String(&p.Agent.Name)
		f.Byte((*byte)(&p.Vote))
		f.Uint(&p.Epoch, &t.Versions[i])
		f.Raw(p.Digest[:])
		f.String(&p.Reason)
		if f.Bool(&p.Quiet, &p.Acknowledged, &p.Resolved); f.Decoding() {
			p.Agent.Namespace = t.ID.Namespace
		}
	}
	hasUndo := t.Undo != TxnUndo{}
	if !f.More(hasUndo || !t.Repeat.IsZero()) {
		return
	}
	t.Repeat.Fields(f)
	if f.More(hasUndo) {
		t.Undo.Fields(f)
	} else {
		f.Check(!t.Repeat.IsZero())
	}
}

// minParticipant is the minimum encoded size of a participant.
const minParticipant = 1 + 1 + 1 + 1 + 32 + 1 + 3

// ParseTxn decodes and validates a transaction record.
func ParseTxn(b []byte) (t TxnRecord, err error) {
	if err = Decode(b, &t); err == nil {
		err = t.Check()
	}
	return t, err
}

// Txn returns a transaction, including pending changes, or nil if it does not exist.
func (tx *Tx) Txn(id hawser.TxnID) (*Txn, error) {
	t, err := Txns.Get(tx, id)
	if err != nil || !t.Exists() {
		return nil, err
	}
	return t, nil
}

// ReadTxn reads the record of transaction id from the given key, and reports whether the record
// exists.
func ReadTxn(src Source, key []byte, id hawser.TxnID) (TxnRecord, bool, error) {
	value, ok, err := src.Get(key)
	if err != nil || !ok {
		return TxnRecord{}, false, err
	}
	rec, err := ParseTxn(value)
	if err == nil && rec.ID != id {
		err = ErrMalformed
	}
	if err != nil {
		return TxnRecord{}, false, Damaged("transaction "+id.String(), err)
	}
	return rec, true, nil
}

// TxnKey appends the key of a transaction to dst.
func TxnKey(dst []byte, id hawser.TxnID) []byte {
	return AgentKey(dst, PrefixTxn, hawser.AgentID{Namespace: id.Namespace, Name: id.ID})
}

// SplitTxnKey is the inverse of [TxnKey].
func SplitTxnKey(key []byte) (hawser.TxnID, bool) {
	id, ok := SplitAgentKey(key)
	return hawser.TxnID{Namespace: id.Namespace, ID: id.Name}, ok
}

// StagedVote is an agent's yes vote in an undecided transaction.
type StagedVote struct {
	// Txn is the id of the transaction, in the agent's namespace.
	Txn string
	// Version becomes the agent's next version if the transaction commits. It is nil if the vote
	// leaves the agent unchanged.
	Version *VersionRecord
}

// Fields implements [Record].
func (s *StagedVote) Fields(f *Fields) {
	f.Format()
	f.String(&s.Txn)
	if Some(f, &s.Version) {
		s.Version.Fields(f)
	}
}

// StagedKey returns the key of an agent's staged vote.
func StagedKey(agent hawser.AgentID) []byte { return AgentKey(nil, PrefixStaged, agent) }

// StagedBy returns the vote that a locked agent has staged.
func (tx *Tx) StagedBy(id hawser.AgentID) (*StagedVote, error) {
	value, err := tx.Get(StagedKey(id))
	if err != nil {
		return nil, err
	}
	if value == nil {
		return nil, DamagedKey("staged vote", id, 0)
	}
	s, err := Parse[StagedVote](value)
	if err != nil {
		return nil, DamagedKey("staged vote", id, 0)
	}
	return s, nil
}
