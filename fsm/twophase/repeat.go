// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package twophase

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// content returns a hash of the request without its deadline and without the order of its participants.
func (b *BeginTxn) content() hawser.Hash {
	return sha256.Sum256(table.Encode(nil, &BeginTxn{ID: b.ID, Participants: b.sortedParticipants(), Manual: b.Manual}))
}

func (b *BeginTxn) sortedParticipants() []TxnTask {
	sorted := slices.Clone(b.Participants)
	slices.SortStableFunc(sorted, func(x, y TxnTask) int { return strings.Compare(x.Agent.Name, y.Agent.Name) })
	return sorted
}

// isKeyedByID reports whether requests with the ID and other deadlines are repeats of this request.
func (b *BeginTxn) isKeyedByID() bool { return b.Once || b.Deduplicate }

// newRecord returns the parts of a record that identify the request.
func (b *BeginTxn) newRecord(level uint32, used uses) table.TxnRecord {
	rec := table.TxnRecord{Digest: b.digest(), Attempt: b.Arrival.Attempt}
	if level < table.Level7 {
		return rec
	}
	rec.Repeat = table.TxnRepeat{Content: b.content(), Once: b.Once}
	if used.recent != nil { // the new transaction hides that abort, so it must keep late copies of its request from beginning
		rec.Repeat.Joined = used.recent.HeldUntil()
	}
	commit := used.commit
	if commit != nil {
		rec.Repeat.EarlierCommits = commit.Repeat.EarlierCommits + 1
	}
	if commit != nil && level >= table.Level8 {
		rec.Undo = table.TxnUndo{PreviousTime: commit.Decided, PreviousRev: commit.DecidedRev}
	}
	return rec
}

// answerRepeat answers a request that must not begin a transaction, because of an earlier use of its ID.
// asked identifies the request. A permit disables the first row. The first matching row applies:
//
//	earlier transaction                       answer
//	a commit, if it or the request has Once   that commit, or a mismatch for other content
//	the same request, with its deadline       that transaction
//	an abort that the request waited for      that abort
//	a commit in effect, with Deduplicate      that commit, or a mismatch for other content
//	an undone commit, with Deduplicate        the ID is still in use, if that commit is recent
//	a recent abort, with Once or Deduplicate  the ID is still in use, unless that abort has had no record
//	none that occupies the ID                 none: the request begins a transaction
//	undecided, with equal content             that transaction, if both have Once, or with Deduplicate
//	any other                                 a mismatch
func (b *BeginTxn) answerRepeat(c Txns, asked *table.TxnRecord, used uses) (res table.Result, isAnswered bool, err error) {
	isEqual := func(t *table.TxnRecord) bool {
		mayJoin := b.Deduplicate || (b.Once && t.Repeat.Once)
		return mayJoin && t.Repeat.Content == asked.Repeat.Content
	}
	inEffect, isHeldByUndone, err := b.checkCommits(c, used)
	if err != nil {
		return res, true, err
	}
	switch same, live := used.withDigest(asked.Digest), used.live; {
	case used.commit != nil && !used.isPermitted && (b.Once || used.commit.Repeat.Once):
		res, err = b.repeatCommit(c, asked, used)
	case same != nil && (same.Repeat.Once || !b.Once):
		res, err = c.repeated(same)
	case used.abort != nil && isEqual(used.abort) && b.Deadline == used.abort.Repeat.Joined:
		res, err = c.repeated(used.abort)
	case inEffect != nil && isEqual(inEffect):
		res, err = c.repeated(inEffect)
	case inEffect != nil:
		res, err = b.refuseDifferent(c, inEffect)
	case isHeldByUndone:
		res, err = c.Refuse(b.inUse("an undone commit", used.commit))
	case b.isKeyedByID() && used.isHeldByAbort(b.Deadline):
		res, err = c.Refuse(b.inUse("an aborted attempt", used.abort))
	case live == nil && (used.recent == nil || b.mayFollow(used.recent)):
		return res, false, nil
	case live != nil && isEqual(&live.TxnRecord):
		res, err = b.join(c, live)
	default:
		res, err = c.Refuse(b.mismatch("a transaction with this id has different participants, payloads or deadline"))
	}
	return res, true, err
}

// mayFollow reports whether the request may begin although the decided transaction t has had no record, and
// its request can still be retried.
func (b *BeginTxn) mayFollow(t *table.TxnRecord) bool {
	return b.isKeyedByID() && t.State == hawser.TxnAborted
}

// checkCommits returns, for a request with Deduplicate, the ID's newest commit that is in effect. If there
// is none, it reports whether an undone commit keeps the request from beginning, as in [uses.isHeldByAbort].
func (b *BeginTxn) checkCommits(c Txns, used uses) (inEffect *table.TxnRecord, isHeldByUndone bool, err error) {
	if !b.Deduplicate || used.commit == nil {
		return nil, false, nil
	}
	if info, err := c.describe(used.commit); err != nil || !info.Undone {
		return used.commit, false, err
	}
	commits, _, err := c.commitsUpTo(used.commit) // a rollback may have brought back an older commit
	if err != nil {
		return nil, false, err
	}
	for _, t := range commits[1:] {
		if info, err := c.describe(t); err != nil || !info.Undone {
			return t, false, err
		}
	}
	return nil, used.isHeldByCommit() || b.Deadline <= used.commit.Repeat.Joined, nil
}

// isHeldByAbort reports whether an abort keeps a request with the given deadline from beginning. That
// includes a request that may have waited for the abort: its caller may have seen the abort, so a late
// copy of it must not commit.
func (u uses) isHeldByAbort(deadline int64) bool {
	if u.live != nil {
		return u.live.State == hawser.TxnAborted
	}
	return u.abort != nil && deadline <= u.abort.Repeat.Joined
}

// inUse returns the refusal for an ID that the decided transaction t still occupies.
func (b *BeginTxn) inUse(what string, t *table.TxnRecord) error {
	return hawser.Errorf(hawser.CodeTxnLocked, opBegin, b.ID.String(),
		"%s occupies this id until %s, and until its participants have acknowledged the decision; retry then with a new deadline",
		what, table.Unix(t.HeldUntil()).Format(time.RFC3339)).WithReason(hawser.ReasonTxnIDInUse)
}

func (b *BeginTxn) mismatch(why string) error {
	return &hawser.Error{Code: hawser.CodeRequestMismatch, Op: opBegin, Key: b.ID.String(), Msg: why}
}

// join lets the request wait for the undecided transaction t, which has another deadline.
func (b *BeginTxn) join(c Txns, t *table.Txn) (table.Result, error) {
	if _, refusal := b.begin(c.State.Time); hawser.CodeOf(refusal) == hawser.CodeInvalid {
		return c.Refuse(refusal)
	}
	t.Repeat.Joined, t.Changed = max(t.Repeat.Joined, b.Deadline), true
	return c.repeated(&t.TxnRecord)
}

// repeatCommit answers a request for an ID that has committed and must not commit again.
func (b *BeginTxn) repeatCommit(c Txns, asked *table.TxnRecord, used uses) (table.Result, error) {
	commit := used.commit
	switch {
	case commit.Repeat.Content != asked.Repeat.Content:
		return b.refuseDifferent(c, commit)
	case used.live != nil && !used.live.State.Decided() && !followsCommit(&used.live.TxnRecord):
		return c.Refuse(b.mismatch("this id has committed, and a program that does not limit it to one commit is using it again"))
	case !commit.Repeat.Once: // the caller now relies on this entry, so protect it
		c.Revise()
		commit.Repeat.Once = true
		if used.live != nil {
			used.live.Changed = true
		}
		if err := c.replaceEntry(commit); err != nil {
			return table.Result{}, err
		}
	}
	return c.repeated(commit)
}

// refuseDifferent refuses a request whose content is not known to equal that of the ID's commit.
func (b *BeginTxn) refuseDifferent(c Txns, commit *table.TxnRecord) (table.Result, error) {
	info, err := c.describe(commit)
	why := "and differs in its participants, the bytes of its payloads or who decides it"
	advice := `check with "hawser txn show" whether it did the same work. A repeated step starts from the state that its transaction saved, ` +
		`so it may compute other payloads; see "Pay from a step" in the manual`
	if commit.Repeat.IsZero() {
		why = "but it began before the upgrade, so its payloads cannot be compared"
		advice = `check it with "hawser txn show"`
	}
	if info.Undone {
		advice = fmt.Sprintf(`a rollback has since undone it, and "%s" lets the id commit once more`, suggestFor("hawser txn permit", b.ID))
	}
	return c.RefuseOr(b.mismatch("a transaction with this id has committed, "+why+"; "+advice), err)
}

// repeated returns the result for a request that the earlier transaction t answers.
func (c Txns) repeated(t *table.TxnRecord) (table.Result, error) {
	info, err := c.describe(t)
	if err != nil {
		return table.Result{}, err
	}
	if info.Undone {
		return c.Refuse(hawser.Errorf(hawser.CodeTxnUndone, opBegin, t.ID.String(),
			"the transaction committed at %s, but %s", info.DecidedAt.Format(time.RFC3339), undoneAdvice(info)))
	}
	info.Repeated = t.State == hawser.TxnCommitted
	res := c.Result()
	res.Txn, res.Repeated = &info, true
	return res, nil
}
