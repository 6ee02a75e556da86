// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package twophase

import (
	"fmt"
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/txnlog"
	"github.com/hawserdb/hawser/txn"
)

// Log returns the transaction log of a namespace.
func (c Txns) Log(namespace string) (txnlog.Log, error) { return txnlog.Open(c.Tx, namespace) }

// completeEntry updates the log for a transaction whose record is being removed. That is necessary if
// it may have been decided before the log existed, or if an operator has resolved a participant since.
func (c Txns) completeEntry(t *table.Txn) error {
	if t.Repeat.IsZero() || slices.ContainsFunc(t.Participants, func(p txn.Participant) bool { return p.Resolved }) {
		return c.replaceEntry(&t.TxnRecord)
	}
	return nil
}

func (c Txns) replaceEntry(t *table.TxnRecord) error {
	log, err := c.Log(t.ID.Namespace)
	if err != nil {
		return err
	}
	return log.Replace(*t)
}

// uses holds the known transactions with one ID. Each field may be nil.
type uses struct {
	// live is the record that occupies the ID.
	live *table.Txn
	// commit and abort are the newest decisions of each kind. One of them may be the record of live.
	commit, abort *table.TxnRecord
	// recent is the newest transaction if that has had no record, and its request can still be retried.
	// Its log entry then occupies the ID.
	recent *table.TxnRecord
	// isPermitted is set if a permit lets the current request commit the ID once more.
	isPermitted bool
}

func (c Txns) usesOf(id hawser.TxnID) (uses, error) {
	u, err := c.findUses(id)
	if t := u.newest(); u.live == nil && t != nil && t.Attempt != 0 && c.State.Time < t.HeldUntil() {
		u.recent = t
	}
	return u, err
}

// isHeldByCommit reports whether a commit occupies the ID.
func (u uses) isHeldByCommit() bool {
	if u.live != nil {
		return u.live.State == hawser.TxnCommitted
	}
	return u.recent != nil && u.recent.State == hawser.TxnCommitted
}

func (c Txns) findUses(id hawser.TxnID) (u uses, err error) {
	if u.live, err = c.Txn(id); err != nil || c.State.Level < table.Level7 {
		return u, err
	}
	log, err := c.Log(id.Namespace)
	if err != nil {
		return u, err
	}
	newest := func(outcome hawser.TxnState) (*table.TxnRecord, error) {
		if u.live != nil && u.live.State == outcome {
			return &u.live.TxnRecord, nil
		}
		return log.Newest(id, outcome)
	}
	if u.abort, err = newest(hawser.TxnAborted); err != nil {
		return u, err
	}
	if u.commit, err = newest(hawser.TxnCommitted); err != nil || u.commit != nil {
		return u, err
	}
	// A commit from before the log may still be remembered for its participants.
	old, err := c.remembered(id)
	if old != nil && old.Repeat.IsZero() && !log.IsExpired(old.Decided, &c.State) {
		u.commit = old
	}
	return u, err
}

// newest returns the transaction that began last, or nil.
func (u uses) newest() *table.TxnRecord {
	switch {
	case u.live != nil:
		return &u.live.TxnRecord
	case u.abort == nil || u.commit != nil && u.commit.BegunRev > u.abort.BegunRev:
		return u.commit
	}
	return u.abort
}

// withDigest returns the transaction that the request with the given digest began, or nil.
func (u uses) withDigest(digest hawser.Hash) *table.TxnRecord {
	for _, t := range []*table.TxnRecord{u.newest(), u.commit, u.abort} {
		if t != nil && t.Digest == digest {
			return t
		}
	}
	return nil
}

// describe is like txnInfo for a record or a log entry, and also reports whether a commit is undone. If
// the transaction of an entry still has its record, describe uses the record.
func (c Txns) describe(t *table.TxnRecord) (hawser.TxnInfo, error) {
	live, err := c.Txn(t.ID)
	if err != nil {
		return hawser.TxnInfo{}, err
	}
	log, err := c.Log(t.ID.Namespace)
	if err != nil {
		return hawser.TxnInfo{}, err
	}
	return describeWith(t, live, log.StepsAfter)
}

// describeWith implements [Txns.describe]. live is the record that occupies the ID, or nil.
func describeWith(t *table.TxnRecord, live *table.Txn, stepsAfter stepsFunc) (info hawser.TxnInfo, err error) {
	if live != nil && live.BegunRev == t.BegunRev {
		info = txnInfo(&live.TxnRecord)
	} else {
		info = txnInfo(t)
		info.Kept = false
	}
	err = describeUndo(&info, t, stepsAfter)
	return info, err
}

// Lookup is like [Txns.Info], but also searches the log. It describes the newest transaction with the
// ID. If there is none, the error is that of [Txns.NotLogged].
func (c Txns) Lookup(id hawser.TxnID) (hawser.TxnInfo, error) {
	if info, err := c.Info(id); hawser.CodeOf(err) != hawser.CodeNotFound {
		return info, err
	}
	used, err := c.usesOf(id)
	if err != nil {
		return hawser.TxnInfo{}, err
	}
	if t := used.newest(); t != nil {
		return c.describe(t)
	}
	return hawser.TxnInfo{}, c.NotLogged(id)
}

// NotLogged returns the error for a lookup that finds nothing. It states how far back the log reaches.
func (c Txns) NotLogged(id hawser.TxnID) error {
	log, err := c.Log(id.Namespace)
	if err != nil {
		return err
	}
	reach := "the transaction log keeps decisions for " + txnlog.FormatKeep(log.Keep)
	switch {
	case c.State.Level < table.Level7:
		reach = "the cluster keeps no transaction log below feature level 7"
	case log.Since == 0:
		reach += ", and has recorded none in this namespace yet"
	default:
		reach += ", and reaches back to " + table.Unix(log.Since).Format(time.RFC3339Nano)
	}
	if c.State.Restored > log.Since {
		reach += fmt.Sprintf("; the restore or recovery at %s may have lost decisions", table.Unix(c.State.Restored).Format(time.RFC3339))
	}
	return hawser.Errorf(hawser.CodeNotFound, OpLookup, id.String(), "there is no such transaction, or not any more: %s", reach).WithReason(hawser.ReasonUnknownTxn)
}

// ScanLog calls yield with the selected decisions of a namespace, until yield returns false.
func (c Txns) ScanLog(namespace string, q txnlog.Query, yield func(txnlog.Position, hawser.TxnInfo) bool) error {
	if c.State.Importing {
		return table.ErrImporting()
	}
	log, err := c.Log(namespace)
	if err != nil {
		return err
	}
	return log.Scan(q, func(t *table.TxnRecord) (bool, error) {
		info, err := c.describe(t)
		return err == nil && yield(txnlog.PositionOf(t), info), err
	})
}

// decideLogged answers a decision about a transaction without a record, as the record would have. The
// argument unknown is the refusal for a transaction that is not in the log.
func (c Txns) decideLogged(d *DecideTxn, unknown error) (table.Result, error) {
	used, err := c.usesOf(d.ID)
	t := used.newest()
	if err != nil || t == nil || !isAttempt(t, d.Attempt) {
		return c.RefuseOr(unknown, err)
	}
	info, err := c.describe(t)
	res := c.Result()
	res.Txn = &info
	_, _, res.Err = txn.Step(t.Txn, txn.Decide{Commit: d.Commit, Reason: d.Reason}, c.State.Time)
	return res, err
}
