// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package commit

import (
	"fmt"
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/twophase"
)

// action is one change of a world. on is the index of a transfer, a process or an agent.
type action struct {
	kind actionKind
	on   int
}

type actionKind string

// These actions make progress.
const (
	doBegin   actionKind = "begin transfer"
	doSend    actionKind = "send from process"
	doReceive actionKind = "receive in process"
	doApply   actionKind = "apply"
	doNotify  actionKind = "notify"
	doStore   actionKind = "vote or acknowledge for agent"
	doDecide  actionKind = "commit transfer"
	doSweep   actionKind = "sweep transfer"
	// doWait is possible only if no other action makes progress.
	doWait actionKind = "wait"
)

// These actions are faults.
const (
	faultFail      actionKind = "fail to prepare in process"
	faultSave      actionKind = "save agent"
	faultAbandon   actionKind = "abandon the session of process"
	faultEnd       actionKind = "end the session of process"
	faultOwner     actionKind = "start an owner for agent"
	faultStoring   actionKind = "start an owner with stored votes for agent"
	faultRelease   actionKind = "release agent"
	faultReject    actionKind = "reject a queued command"
	faultRefuse    actionKind = "refuse the next proposal"
	faultLeader    actionKind = "replace the leader"
	faultRepeat    actionKind = "repeat transfer"
	faultLookup    actionKind = "look up transfer"
	faultLag       actionKind = "apply without notifying"
	faultLate      actionKind = "stall until agents are late"
	faultSlow      actionKind = "stall until records are due"
	faultDeadlines actionKind = "stall until the deadline"
)

// waitTime is the time that passes while no action makes progress.
const waitTime = minTimeout + 10*time.Millisecond

func (a action) String() string { return fmt.Sprint(a.kind, " ", a.on) }

// progress returns the possible actions that are neither faults nor waits. Transfers begin in their order.
func (w *world) progress() (actions []action) {
	add := func(isPossible bool, kind actionKind, on int) {
		if isPossible {
			actions = append(actions, action{kind, on})
		}
	}
	unsent := slices.IndexFunc(w.calls, func(c call) bool { return !c.isSent })
	add(unsent >= 0, doBegin, unsent)
	for i := range w.processes {
		add(len(w.processes[i].requests) > 0, doSend, i)
		add(w.hasWork(i), doReceive, i)
	}
	add(len(w.queue) > 0, doApply, 0)
	add(len(w.unseen) > 0, doNotify, 0)
	for agent, kind := range w.kinds {
		add(kind == storing && w.storedCommand(agent) != nil, doStore, agent)
	}
	for i := range w.model.txns {
		t := &w.model.txns[i]
		add(t.State == hawser.TxnPrepared && w.now.Before(deadline), doDecide, i)
		add(t.hasRecord && !w.now.Before(deadline) && (t.Done() || !t.State.Decided()), doSweep, i)
	}
	return actions
}

// faults returns the possible faults.
func (w *world) faults() (actions []action) {
	add := func(isPossible bool, on int, kinds ...actionKind) {
		if isPossible {
			for _, kind := range kinds {
				actions = append(actions, action{kind, on})
			}
		}
	}
	for i := range w.processes {
		add(w.hasWork(i), i, faultFail)
		add(w.processes[i].session != nil, i, faultAbandon, faultEnd)
	}
	for agent, kind := range w.kinds {
		add(w.model.agents[agent].staged == ledger{}, agent, faultSave)
		add(true, agent, faultOwner)
		add(kind != storing, agent, faultStoring)
		add(kind != served && w.workers > 0, agent, faultRelease)
	}
	for i, c := range w.calls {
		add(c.isSent, i, faultRepeat)
		add(c.outcome != nil, i, faultLookup)
	}
	add(len(w.queue) > 0, 0, faultReject, faultLag)
	add(!w.refusesNext, 0, faultRefuse)
	add(true, 0, faultLeader)
	add(w.now.Before(deadline), 0, faultLate, faultSlow, faultDeadlines)
	return actions
}

// do performs an action.
func (w *world) do(a action) {
	switch a.kind {
	case doBegin:
		w.begin(a.on)
	case doSend:
		w.send(a.on)
	case doReceive, faultFail:
		w.receive(a.on, a.kind == faultFail)
	case doApply:
		w.applyNext()
		w.notify()
	case faultLag:
		w.applyNext()
	case doNotify:
		w.notify()
	case doStore:
		w.apply(w.storedCommand(a.on))
		w.notify()
	case doDecide:
		w.apply(&twophase.DecideTxn{ID: txnID(a.on), Commit: true})
		w.notify()
	case doSweep:
		w.apply(&twophase.SweepTxns{IDs: []hawser.TxnID{txnID(a.on)}})
		w.notify()
	case doWait:
		w.wait()
	case faultSave:
		w.save(a.on, nil)
		w.notify()
	case faultAbandon:
		w.abandon(a.on)
		w.connect(a.on)
	case faultEnd:
		w.update(func(s *scheduler) { s.end(w.processes[a.on].session) })
		w.connect(a.on)
	case faultOwner:
		w.replaceOwner(a.on, owned)
	case faultStoring:
		w.replaceOwner(a.on, storing)
	case faultRelease:
		w.replaceOwner(a.on, served)
	case faultReject:
		w.reject()
	case faultRefuse:
		w.refusesNext = true
	case faultLeader:
		w.replaceLeader()
	case faultRepeat:
		w.calls[a.on].isSent = false
		w.calls[a.on].outcome = nil
	case faultLookup:
		w.update(func(s *scheduler) { s.expose(s.unrecorded[txnID(a.on)]) })
	case faultLate:
		w.pass(waitTime)
	case faultSlow:
		w.pass(recordDelay)
	case faultDeadlines:
		w.pass(deadline.Sub(w.now))
	}
}

// wait lets time pass while nothing else can happen. It fails instead of reaching the deadline.
func (w *world) wait() {
	limit := deadline
	if !w.now.Before(deadline) {
		limit = deadline.Add(10 * time.Second)
	}
	if !w.now.Add(waitTime).Before(limit) {
		w.failf("the transactions are not finished %s after the start", w.now.Sub(start))
	}
	w.pass(waitTime)
}

// isOver reports, for a world in which no action makes progress, whether waiting would change nothing.
func (w *world) isOver() bool {
	return !slices.ContainsFunc(w.leader.txns, func(t *txn) bool { return !t.isOver })
}
