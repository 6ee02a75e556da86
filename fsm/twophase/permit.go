// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package twophase

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/audit"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/suggest"
	"github.com/hawserdb/hawser/txn"
)

// PermitCommit permits one more commit of an ID that commits at most once. It names the ID's newest
// commit, and is idempotent.
//
// A rollback can itself be rolled back. Every logged commit of the ID must therefore be undone at three
// moments: now, when the next attempt begins, and at each vote of that attempt.
type PermitCommit struct{ CommitChange }

// OpPermit names [PermitCommit] in errors and in the audit log.
const OpPermit = "permit transaction"

// Note implements [audit.Noted].
func (q *PermitCommit) Note() *audit.Note { return q.note(OpPermit) }

// Apply implements fsm.Command.
func (q *PermitCommit) Apply(tx *table.Tx) (table.Result, error) {
	c := Of(tx)
	t, refusal, err := q.find(c, OpPermit)
	if err != nil || refusal != nil {
		return c.RefuseOr(refusal, err)
	}
	used, err := c.usesOf(q.ID)
	if err != nil {
		return table.Result{}, err
	}
	if used.commit == nil || used.commit.BegunRev != t.BegunRev {
		if t.Undo.Permitted { // a retry, after the permit was used
			return c.entryResult(t, true)
		}
		return c.Refuse(hawser.Errorf(hawser.CodeRefused, OpPermit, q.ID.String(), "the id has committed again since"))
	}
	obstacle, err := c.obstacleAfter(t)
	switch {
	case err != nil:
		return table.Result{}, err
	case obstacle != "":
		return c.Refuse(hawser.Errorf(hawser.CodeRefused, OpPermit, q.ID.String(), "%s", obstacle))
	case t.Undo.Permitted:
		return c.entryResult(t, true)
	}
	t.Undo.Permitted = true
	return c.storeUndo(t)
}

// commitsUpTo calls [txnlog.Log.Commits].
func (c Txns) commitsUpTo(newest *table.TxnRecord) (commits []*table.TxnRecord, isComplete bool, err error) {
	log, err := c.Log(newest.ID.Namespace)
	if err != nil {
		return nil, false, err
	}
	return log.Commits(newest)
}

// obstacleAfter returns the reason why no commit may follow newest, or "" if all commits of its ID are
// undone for all participants.
func (c Txns) obstacleAfter(newest *table.TxnRecord) (string, error) {
	commits, isComplete, err := c.commitsUpTo(newest)
	if err != nil {
		return "", err
	}
	for _, t := range commits {
		info, err := c.describe(t)
		if err != nil {
			return "", err
		}
		at := info.DecidedAt.Format(time.RFC3339)
		switch {
		case !info.Undone:
			return fmt.Sprintf("no rollback has undone its commit at %s", at), nil
		case info.PartlyUndone:
			return fmt.Sprintf("its commit at %s is still in effect for %s; roll back all participants, or use a new id", at, quoteParticipants(info, false)), nil
		}
	}
	if !isComplete {
		return "the id has earlier commits that cannot all be checked; use a new id", nil
	}
	return "", nil
}

// answerUndone answers a request for an ID whose newest commit may be undone. If a permit lets the
// request begin an attempt, it returns no answer and sets used.isPermitted.
func (b *BeginTxn) answerUndone(c Txns, asked *table.TxnRecord, used *uses) (res table.Result, isAnswered bool, err error) {
	newest := used.commit
	if newest == nil || (!newest.Undo.Permitted && !followsCommit(newest)) {
		return res, false, nil
	}
	answer, isAllUndone, err := b.earlierAnswer(c, asked, newest)
	switch {
	case err != nil:
		return res, true, err
	case answer != nil:
		res, err = c.repeated(answer)
		return res, true, err
	case !newest.Undo.Permitted || !isAllUndone:
		return res, false, nil
	}
	switch {
	case used.live != nil && used.live.Kept():
		res, err = c.Refuse(hawser.Errorf(hawser.CodeTxnUndone, opBegin, b.ID.String(),
			`the undone commit was resolved manually, and occupies this id until you run "%s"`, suggestFor("hawser txn forget", b.ID)))
	case used.isHeldByCommit() || b.Deadline <= newest.Repeat.Joined:
		res, err = c.Refuse(b.inUse("an undone commit", newest))
	default:
		used.isPermitted = true
	}
	return res, !used.isPermitted, err
}

// earlierAnswer returns the commit that answers a request regardless of any permit, or nil. That is the
// commit that this very request began or joined, or else an equal commit that is in effect.
func (b *BeginTxn) earlierAnswer(c Txns, asked, newest *table.TxnRecord) (answer *table.TxnRecord, isAllUndone bool, err error) {
	commits, isAllUndone, err := c.commitsUpTo(newest)
	if err != nil {
		return nil, false, err
	}
	for _, t := range commits {
		isEqual := t.Repeat.Once && t.Repeat.Content == asked.Repeat.Content
		if t.Digest == asked.Digest || (isEqual && b.Deadline == t.Repeat.Joined) {
			return t, false, nil
		}
		info, err := c.describe(t)
		if err != nil {
			return nil, false, err
		}
		if isAllUndone && isEqual && !info.Undone {
			answer = t
		}
		isAllUndone = isAllUndone && info.Undone && !info.PartlyUndone
	}
	return answer, isAllUndone, nil
}

// followsCommit reports whether t commits at most once although its ID has committed before. For an
// undecided transaction, that means that it began under a permit.
func followsCommit(t *table.TxnRecord) bool { return t.Repeat.Once && t.Undo.PreviousRev != 0 }

// abortIfRedone aborts an attempt under a permit if an earlier commit of its ID is in effect again.
func (c Txns) abortIfRedone(t *table.Txn) error {
	if t.State != hawser.TxnPending || !followsCommit(&t.TxnRecord) {
		return nil
	}
	used, err := c.usesOf(t.ID)
	if err != nil || used.commit == nil {
		return err
	}
	obstacle, err := c.obstacleAfter(used.commit)
	if err != nil || obstacle == "" {
		return err
	}
	_, err = c.Step(t, txn.Decide{Reason: "a rollback has brought back an earlier commit with this id"})
	return err
}

// suggestFor returns the command with a transaction as its argument.
func suggestFor(command string, id hawser.TxnID) hawser.Suggestion {
	return hawser.Suggest(command, []string{id.ID}, suggest.NamespaceFlags(id.Namespace)...)
}

// quoteParticipants lists the participants whose version is undone, or those whose version is not.
func quoteParticipants(t hawser.TxnInfo, isUndone bool) string {
	var names []string
	for _, p := range t.Participants {
		if p.Version != 0 && p.Undone == isUndone {
			names = append(names, strconv.Quote(p.Agent.Name))
		}
	}
	return strings.Join(names, ", ")
}

// undoneAdvice describes an undone commit, and the way to perform it again.
func undoneAdvice(t hawser.TxnInfo) string {
	remedy := `to perform it again, run "%s" or use a new id`
	switch {
	case t.PartlyUndone:
		remedy = `other participants keep their part; to perform it again, roll them back too and run "%s"`
	case t.Permitted:
		remedy = `"%s" applies only to a request with a new deadline, and only while every commit of the id is undone`
	}
	return "a rollback has since undone it for " + quoteParticipants(t, true) + "; " + fmt.Sprintf(remedy, suggestFor("hawser txn permit", t.ID))
}
