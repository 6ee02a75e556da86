// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"context"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/async"
)

// lossDelay is how long a step may take to return after the claim is lost. If the step takes
// longer, the runner logs the loss without waiting for the [Lost] event.
const lossDelay = time.Second

// epochsOf returns the epoch of a claim, and the epoch in which the agent's newest version was saved. If
// no owner has saved that version, saved is 0, and the agent's first claim counts as epoch 1.
func epochsOf(claim *client.Claim) (epoch, saved uint64) {
	_, epoch = hawser.SplitToken(claim.Fence().Token)
	if head := claim.Head(); head != nil && head.Epoch != 0 {
		return epoch, head.Epoch
	}
	return epoch - claim.BaseEpoch(), 0
}

// logTakeover logs why the previous owner lost the agent, unless that owner released it. Pools skip
// the lookup, because they take over thousands of agents at once.
func (r *runner[S]) logTakeover(ctx context.Context, claim *client.Claim) {
	if epoch, _ := epochsOf(claim); epoch <= 1 || r.claim != nil {
		return
	}
	reason := r.lookups.reason(func() (string, error) { return r.previousLoss(ctx, claim) })
	if reason == "" {
		return
	}
	r.cfg.Logger.WarnContext(ctx, "agent: this process is taking over, and continues from the last save; if you did not stop the previous owner, check its log",
		"agent", r.cfg.Name, "reason", reason)
}

// previousLoss returns why the owner before claim lost the agent, or "" if that owner released it.
func (r *runner[S]) previousLoss(ctx context.Context, claim *client.Claim) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, noteTimeout)
	defer cancel()
	holding, err := claim.Agent().Owner(ctx)
	if err != nil || len(holding.Holders) == 0 {
		return "", err
	}
	granted := holding.Holders[0].Since
	m, err := r.firstOwnerChange(ctx, client.HistoryQuery{Since: granted})
	if m.Kind == hawser.MomentTakenOver { // the takeover event is not the cause; look for the earlier event in which the previous owner lost the claim
		m, err = r.firstOwnerChange(ctx, client.HistoryQuery{Since: m.Since, Before: granted})
	}
	return m.Text, err
}

// firstOwnerChange returns the first loss or takeover of the agent that q selects, or the zero value.
func (r *runner[S]) firstOwnerChange(ctx context.Context, q client.HistoryQuery) (client.Moment, error) {
	q.Agent = r.client.Agent(r.cfg.Name).ID().Name
	for m, err := range r.client.Cluster().History(ctx, q) {
		if err != nil {
			return client.Moment{}, err
		}
		if m.Kind == hawser.MomentClaimLost || m.Kind == hawser.MomentTakenOver {
			return m, nil
		}
	}
	return client.Moment{}, nil
}

const (
	// A client begins no lookup after maxLookups have found a loss, or have failed, within lookupPeriod.
	// Each lookup scans the cluster's history, which grows with each takeover.
	maxLookups   = 64
	lookupPeriod = 10 * time.Second
	// notLookedUp is the reason that is logged for the claims after those losses.
	notLookedUp = "not looked up, because this process takes over many agents at once; the previous owner may have released this one"
)

// lookupBudget limits the lookups of one client. A lookup that finds a release is free. lookupBudget is safe
// for concurrent use.
type lookupBudget struct {
	mu       sync.Mutex // guards the fields below
	since    time.Time
	losses   int
	failures int
}

// reason returns the reason to log for a claim, or "" if the claim is not known to be a takeover. It calls
// lookUp unless the budget is used up.
func (b *lookupBudget) reason(lookUp func() (string, error)) string {
	losses, failures := b.counts()
	if losses >= maxLookups {
		return notLookedUp
	}
	if failures >= maxLookups {
		return ""
	}
	reason, err := lookUp()
	b.mu.Lock()
	defer b.mu.Unlock()
	if err != nil {
		b.failures++
		return "" // do not retry, because the result is only logged
	}
	if reason != "" {
		b.losses++
	}
	return reason
}

// counts returns the results of the current period.
func (b *lookupBudget) counts() (losses, failures int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if time.Since(b.since) >= lookupPeriod {
		b.since = time.Now()
		b.losses = 0
		b.failures = 0
	}
	return b.losses, b.failures
}

// logLoss watches the claim until stop is called. If the claim is lost and the step keeps running,
// logLoss logs the loss, because a step that hangs never causes a [Lost] event.
func (r *runner[S]) logLoss(ctx context.Context, claim *client.Claim) (stop func()) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var task sync.WaitGroup
	task.Go(func() {
		wait(ctx, claim, nil)
		if async.Sleep(ctx, lossDelay) {
			r.cfg.Logger.WarnContext(ctx, "agent: ownership lost, and the step is still running", "agent", r.cfg.Name, "error", claim.Err())
		}
	})
	return func() {
		cancel()
		task.Wait()
	}
}
