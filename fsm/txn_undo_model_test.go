// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/twophase"
	"github.com/hawserdb/hawser/fsm/txnlog"
	"github.com/hawserdb/hawser/internal/testutil"
)

var undoAgents = []string{"a", "a/b", "c"}

// undoCommit is the model of one commit.
type undoCommit struct {
	hawser.TxnInfo
	request     *twophase.BeginTxn
	isPermitted bool
	// acknowledged is the result of [undoRun.undoers] at the newest acknowledgement.
	acknowledged []hawser.Revision
}

func (c *undoCommit) change() twophase.CommitChange {
	return twophase.CommitChange{ID: c.ID, Decided: c.DecidedAt.UnixNano(), Revision: uint64(c.Revision)}
}

// undoRun adds an operator to [ledgers]. A rollback's state also lists the commits that it has undone.
type undoRun struct {
	*ledgers
	commits []*undoCommit
	// moments holds the heads of all agents after each step.
	moments   []map[string]int
	hasLevel8 bool
}

// Claim: the log lists exactly the commits that the states lack. An at-most-once id commits again exactly if
// it has a permit and no state contains a commit of it. That holds through an upgrade, expiry, archives,
// increments and restores, and regardless of batching.
func TestTxnUndo_Model(t *testing.T) {
	testutil.Medium(t)
	testutil.SkipUnderRace(t)
	r := &undoRun{ledgers: newLedgers(t, 2)}
	r.must(&fsm.RaiseLevel{Level: table.Level7})
	r.must(&txnlog.Configure{Namespace: "default", Keep: int64(ledgerKeep)})
	for _, name := range undoAgents {
		r.must(newSave(agentID(name), "new", name))
		r.states[name] = []string{"new"}
	}
	backups := &chain{t: t, rng: r.rng}
	wanted := []string{"permitted", "refused", "acknowledged", "alerted again", "committed again", "permit suspended", "redone before a vote", "in use"}
	isMissing := func(outcome string) bool { return r.seen[outcome] == 0 }
	for step := 0; step < 600 || slices.ContainsFunc(wanted, isMissing); step++ {
		switch {
		case step == 20_000:
			t.Fatalf("the test has produced only %v, want %q", r.seen, wanted)
		case step == 30:
			r.must(&fsm.RaiseLevel{Level: table.Level8})
			r.hasLevel8 = true
		case step == 300:
			r.checkBatching()
		case step == 400, step == 500:
			r.restore()
		case step%32 == 31 && step < 600:
			backups.backUp(r.m)
			checkOffline(t, r.m, fullBackup(t, r.m))
			fsm.CheckStore(t, r.m)
		}
		r.step()
	}
}

func (r *undoRun) step() {
	heads := map[string]int{}
	for name, states := range r.states {
		heads[name] = len(states)
	}
	r.moments = append(r.moments, heads)
	switch n := r.rng.IntN(10); {
	case n < 2:
		r.travel()
	case n < 6 && r.hasLevel8 && len(r.commits) > 0:
		r.operate(r.commits[r.rng.IntN(len(r.commits))])
	default:
		r.request()
	}
	r.advance()
	r.commits = slices.DeleteFunc(r.commits, func(c *undoCommit) bool { return r.now.Sub(c.DecidedAt) >= ledgerKeep })
	r.checkList(false)
	r.checkList(true)
}

// travel returns most agents to an earlier moment.
func (r *undoRun) travel() {
	moment := r.moments[max(0, len(r.moments)-1-r.rng.IntN(20))]
	for _, name := range undoAgents {
		if r.rng.IntN(6) == 0 {
			continue
		}
		request := history.Request{Nonce: nonce(fmt.Sprint(len(r.log))), Seen: uint64(len(r.states[name]))}
		res := r.must(&history.Rollback{Agent: agentID(name), Number: uint64(moment[name]), Request: request})
		var state strings.Builder
		state.WriteString(r.states[name][moment[name]-1])
		for _, c := range r.commits {
			fmt.Fprintf(&state, "[%d by %d]", c.Attempt, res.Revision)
		}
		r.states[name] = append(r.states[name], state.String())
	}
}

// undoers returns, for each participant with a version, the rollback that has undone c, or 0.
func (r *undoRun) undoers(c *undoCommit) (revisions []hawser.Revision) {
	for _, p := range c.Participants {
		if p.Version == 0 {
			continue
		}
		var by hawser.Revision
		if state := r.head(p.Agent.Name); !strings.Contains(state, ledgerLine(c.TxnInfo)) {
			_, rest, _ := strings.Cut(state, fmt.Sprintf("[%d by ", c.Attempt))
			must(fmt.Sscanf(rest, "%d]", &by))
		}
		revisions = append(revisions, by)
	}
	return revisions
}

func (r *undoRun) isPartial(c *undoCommit) bool {
	return r.isUndone(c.TxnInfo) && slices.Contains(r.undoers(c), 0)
}

// use returns the newest commit of an id, and whether all of its commits are wholly undone.
func (r *undoRun) use(id hawser.TxnID) (newest *undoCommit, isAllUndone bool) {
	isAllUndone = true
	for _, c := range r.commits {
		if c.ID == id {
			newest = c
			isAllUndone = isAllUndone && r.isUndone(c.TxnInfo) && !r.isPartial(c)
		}
	}
	return newest, isAllUndone
}

// operate tries to acknowledge and to permit a commit, and repeats its original request.
func (r *undoRun) operate(c *undoCommit) {
	err := r.run(&twophase.AcknowledgeUndo{CommitChange: c.change()}).Err
	if (err == nil) != r.isPartial(c) {
		r.t.Fatalf("acknowledge %+v with the undoers %v: %v", c, r.undoers(c), err)
	}
	if err == nil {
		c.acknowledged = r.undoers(c)
		r.seen["acknowledged"]++
	}
	newest, want := r.use(c.ID)
	if newest != c {
		want = c.isPermitted // a retry
	}
	if err := r.run(&twophase.PermitCommit{CommitChange: c.change()}).Err; (err == nil) != want {
		r.t.Fatalf("permit %+v: %v, want success: %t", c, err, want)
	}
	c.isPermitted = c.isPermitted || want
	r.seen[map[bool]string{true: "permitted", false: "refused"}[want]]++
	if c.Once && r.isUndone(c.TxnInfo) {
		if err := r.run(c.request).Err; hawser.CodeOf(err) != hawser.CodeTxnUndone {
			r.t.Fatalf("the original request of %+v: %v, want txn_undone", c, err)
		}
	}
}

// request sends a transaction. Below level 8 it omits Once, so that ids get several commits without links.
func (r *undoRun) request() {
	n := r.rng.IntN(4)
	b := newTxn(fmt.Sprint("t", n), 0, undoAgents[n%2:]...)
	b.Deadline = r.now.Add(time.Duration(1+r.rng.IntN(15))*time.Second).UnixNano() + int64(len(r.log))
	newest, isAllUndone := r.use(b.ID)
	isGuarded := newest != nil && newest.Once
	b.Once = r.hasLevel8 && (!isGuarded || r.rng.IntN(4) > 0)
	mayBegin := newest == nil || !r.hasLevel8 || (newest.isPermitted && isAllUndone)
	res := r.run(b)
	switch code := hawser.CodeOf(res.Err); {
	case mayBegin && code == hawser.CodeOK && !res.Repeated:
		r.voteAll(b, *res.Txn)
	case mayBegin && (code == hawser.CodeTxnLocked || code == hawser.CodeRequestMismatch) && r.hasRecord(b.ID):
		r.seen["in use"]++
	case !mayBegin && res.Repeated && res.Txn.State == hawser.TxnCommitted && !r.isUndone(*res.Txn):
		if newest.isPermitted {
			r.seen["permit suspended"]++
		}
	case !mayBegin && code == hawser.CodeTxnUndone && r.isUndone(newest.TxnInfo):
	default:
		r.t.Fatalf("%+v after %+v got %+v, %v; may begin: %t", b, newest, res.Txn, res.Err, mayBegin)
	}
}

func (r *undoRun) hasRecord(id hawser.TxnID) bool {
	v := r.view()
	defer v.Close()
	return must(v.Txns().Txn(id)) != nil
}

func (r *undoRun) voteAll(b *twophase.BeginTxn, t hawser.TxnInfo) {
	if r.rng.IntN(3) == 0 {
		r.travel()
	}
	previous, isAllUndone := r.use(t.ID)
	isRedone := r.hasLevel8 && !isAllUndone
	for _, p := range t.Participants {
		v := newVote(t.ID.ID, p.Agent.Name, ledgerLine(t), uint64(len(r.states[p.Agent.Name])))
		v.Quiet = r.rng.IntN(2) == 0
		if r.rng.IntN(5) == 0 {
			v.State = nil
			v.Yes = r.rng.IntN(3) > 0
		}
		res := r.run(v)
		if (res.Err != nil) != isRedone {
			r.t.Fatalf("a vote in %+v: %v; an earlier commit is in effect: %t", t, res.Err, isRedone)
		}
		if t = *res.Txn; t.State.Decided() {
			break
		}
	}
	for _, p := range t.Participants {
		r.must(&twophase.AcknowledgeTxn{ID: t.ID, Agent: p.Agent, Committed: t.State == hawser.TxnCommitted})
		if p.Version != 0 {
			r.states[p.Agent.Name] = append(r.states[p.Agent.Name], r.head(p.Agent.Name)+ledgerLine(t))
		}
	}
	if isRedone {
		r.seen["redone before a vote"]++
	}
	if t.State != hawser.TxnCommitted {
		return
	}
	r.commits = append(r.commits, &undoCommit{TxnInfo: t, request: b})
	if previous != nil && r.hasLevel8 {
		r.seen["committed again"]++
	}
}

// checkList compares the list of undone commits, which it reads in random pages, with the states.
func (r *undoRun) checkList(needsAttention bool) {
	got, want := map[uint64]string{}, map[uint64]string{}
	for _, c := range r.commits {
		isAcknowledged := slices.Equal(c.acknowledged, r.undoers(c))
		isAlerted := r.isPartial(c) && !isAcknowledged
		if isAlerted && c.acknowledged != nil {
			r.seen["alerted again"]++
		}
		if isAlerted || (!needsAttention && r.isUndone(c.TxnInfo)) {
			want[c.Attempt] = fmt.Sprint(r.undoers(c), r.isPartial(c), isAcknowledged, c.isPermitted)
		}
	}
	v := r.view()
	defer v.Close()
	for token, more := "", true; more; {
		more = false
		err := v.Txns().ScanUndone("default", txnlog.ParseCursor(token), needsAttention, func(at txnlog.Cursor, t *hawser.TxnInfo) bool {
			if t != nil {
				got[t.Attempt] += fmt.Sprint(listedUndoers(t), t.PartlyUndone, t.UndoAcknowledged, t.Permitted)
			}
			token = at.Encode()
			more = r.rng.IntN(8) == 0
			return !more
		})
		if err != nil {
			r.t.Fatal(err)
		}
	}
	if !maps.Equal(got, want) {
		r.t.Fatalf("the undone commits are %v, want %v", got, want)
	}
}

func listedUndoers(t *hawser.TxnInfo) (revisions []hawser.Revision) {
	for _, p := range t.Participants {
		if p.Version != 0 {
			revisions = append(revisions, p.UndoneBy)
		}
	}
	return revisions
}
