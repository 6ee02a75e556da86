// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client/internal/link"
	"github.com/hawserdb/hawser/client/internal/stepping"
	"github.com/hawserdb/hawser/internal/abortreason"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// unsavedWork holds the messages that a step has taken, and the transactions that it has requested, since
// the runner's last save. A repeat of the step begins at that save, so it gives its transactions the same
// identities. It is safe for concurrent use.
type unsavedWork struct {
	mu       sync.Mutex
	messages []hawser.Message
	// calls is nil until the first transaction.
	calls *stepping.Occurrences[txnCall]
}

// txnCall is equal for the calls that only their occurrence distinguishes.
type txnCall struct {
	// run differs for each call of an effect.
	run    *stepping.Scope
	scope  string
	digest hawser.Hash
}

// take records a message that the step has taken.
func (w *unsavedWork) take(m hawser.Message) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.messages = append(w.messages, m)
}

// taken returns the messages that the step has taken.
func (w *unsavedWork) taken() []hawser.Message {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.messages)
}

// isEmpty reports whether the step has neither taken a message nor identified a transaction.
func (w *unsavedWork) isEmpty() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.messages) == 0 && w.calls == nil
}

// saved records a save that has consumed the first n messages, and made the cluster forget the commits.
func (w *unsavedWork) saved(n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.messages = w.messages[n:]
	w.calls = nil
}

// identify returns the identity of a transaction, without the agent. After the transaction has failed, the
// caller must call giveBack, which reports whether the step was saved in between.
func (w *unsavedWork) identify(scope *stepping.Scope, digest hawser.Hash) (identity wire.Step, giveBack func() (wasSaved bool)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	call := txnCall{run: scope, scope: scope.Effect, digest: digest}
	if call.scope == "" {
		numbers := make([]string, len(w.messages))
		for i, m := range w.messages {
			numbers[i] = strconv.FormatUint(m.Number, 10)
		}
		call.scope = "messages/" + strings.Join(numbers, ",")
	}
	if w.calls == nil {
		w.calls = new(stepping.Occurrences[txnCall])
	}
	calls := w.calls
	occurrence := calls.Take(call)
	return wire.Step{Scope: call.scope, Occurrence: uint64(occurrence)}, func() bool { //nolint:gosec // an occurrence is never negative
		w.mu.Lock()
		defer w.mu.Unlock()
		calls.Return(call, occurrence)
		return calls != w.calls
	}
}

// cloneMessage returns a copy of m that the step cannot modify.
func cloneMessage(m hawser.Message) hawser.Message {
	m.Payload = bytes.Clone(m.Payload)
	m.Labels = maps.Clone(m.Labels)
	return m
}

// run calls the step function. Package client passes the step's transactions to the turn.
func (t *Turn[S]) run(ctx context.Context) error {
	own := t.ownership
	t.step = &stepping.Step{Agent: own.claim.Agent().ID(), Cluster: link.Of(own.client).Cluster, Transact: t.transact, Yield: t.yield}
	if own.cfg.Participant.Prepare != nil {
		t.step.Aside = t.awaitOwn
	}
	ctx, leave := t.step.Enter(ctx)
	defer leave()
	return own.step(ctx, t)
}

// transact runs a transaction that the step has requested, on any goroutine.
func (t *Turn[S]) transact(ctx context.Context, txn stepping.Txn) (hawser.TxnInfo, error) {
	defer t.ownership.tracker.awaitTxn()()
	if txn.ID != "" {
		info, err := t.send(ctx, txn, nil)
		t.ownership.commits.record(txn.ID, err)
		return info, err
	}
	isInCluster, err := txn.IsInCluster(ctx, t.step.Cluster())
	if err != nil {
		return hawser.TxnInfo{}, err
	}
	if !isInCluster {
		defer t.yield()()
		return txn.Send(ctx, nil)
	}
	return t.transactOnce(ctx, txn)
}

// transactOnce runs a transaction under the identity that it has in every repeat of the step.
func (t *Turn[S]) transactOnce(ctx context.Context, txn stepping.Txn) (hawser.TxnInfo, error) {
	for {
		identity, giveBack, err := t.identify(ctx, txn)
		if err != nil && t.hasSucceeded.Load() {
			return txn.Send(ctx, nil) // the call has outlived its step, and no repeat will make it again
		}
		if err != nil {
			return hawser.TxnInfo{}, err
		}
		info, err := t.send(ctx, txn, &identity)
		if err == nil {
			return info, nil
		}
		// Another goroutine may have saved or finished the step while the request was in flight.
		isOvertaken := giveBack() || t.hasSucceeded.Load()
		if !isOvertaken || !isStaleStep(err) {
			return info, err
		}
	}
}

// isStaleStep reports whether err means that a transaction cannot commit only because its step was saved, or
// its claim has ended.
func isStaleStep(err error) bool {
	if aborted, ok := errors.AsType[*hawser.TxnAbortedError](err); ok {
		return aborted.Txn.Reason == abortreason.Abandoned
	}
	if _, isUnknown := errors.AsType[*hawser.UnknownTxnError](err); isUnknown {
		return false
	}
	return errors.Is(err, hawser.ErrConflict) || errors.Is(err, hawser.ErrFenced)
}

// checkRunning returns an error if the step has ended.
func (t *Turn[S]) checkRunning() error {
	if !t.hasSucceeded.Load() && !t.hasFailed.Load() {
		return nil
	}
	return hawser.Errorf(hawser.CodeInvalid, "begin transaction", t.step.Agent.String(),
		"the step of this call has ended without a save, and its repeat could commit the transaction again; "+
			"let the step wait for its goroutines, or set Txn.ID")
}

// identify returns the identity of a transaction; see [unsavedWork.identify]. It first saves all earlier
// steps, because the cluster keeps the commits of only one step.
func (t *Turn[S]) identify(ctx context.Context, txn stepping.Txn) (identity wire.Step, giveBack func() bool, err error) {
	own := t.ownership
	if err := t.checkRunning(); err != nil {
		return identity, nil, err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(own.ctx, func() { cancel(context.Cause(own.ctx)) })() //nolint:contextcheck // no save may follow the end of the ownership
	if err := own.saveFinished(ctx); err != nil {
		return identity, nil, err
	}
	if err := own.saveFirst(ctx); err != nil {
		return identity, nil, err
	}
	_, done, err := own.beginSave(ctx) // no save may separate the version from the rest of the identity
	if err != nil {
		return identity, nil, err
	}
	defer done()
	if err := t.checkRunning(); err != nil { // the version may belong to the next step
		return identity, nil, err
	}
	identity, giveBack = t.unsaved.identify(txn.Scope, txn.Digest())
	identity.Agent = t.step.Agent
	identity.Fence = own.claim.Fence().Token
	identity.After = own.claim.Agent().Head()
	return identity, giveBack, nil
}

// send sends a transaction that has an id or an identity, unless it may repeat an earlier attempt's commit.
func (t *Turn[S]) send(ctx context.Context, txn stepping.Txn, identity *wire.Step) (info hawser.TxnInfo, err error) {
	if t.step.Aside == nil || t.hasSucceeded.Load() { // no conflict can repeat the step
		return txn.Send(ctx, identity)
	}
	key := txnKey{id: txn.ID, digest: txn.Digest()}
	if identity != nil {
		key.scope = identity.Scope
		key.occurrence = identity.Occurrence
	}
	agents := make([]string, len(txn.Agents))
	for i, id := range txn.Agents {
		agents[i] = id.String()
	}
	slices.Sort(agents)
	end, isRepeat, conflict := t.record.admit(key, &recordedTxn{agents: agents, isInEffect: txn.Scope.Effect != ""})
	if conflict != nil {
		return info, t.refusal(conflict)
	}
	defer func() { end(info, err) }()
	if identity != nil && t.hasFailed.Load() { // the attempt has ended before the call was recorded
		return info, t.checkRunning()
	}
	if !isRepeat { // an earlier commit is returned at once, and needs no vote
		defer t.yield()()
	}
	return txn.Send(ctx, identity)
}
