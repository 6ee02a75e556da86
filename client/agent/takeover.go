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
	reason, isLoss := r.lookups.do(func() (string, bool) { return r.previousLoss(ctx, claim) })
	if isLoss {
		r.cfg.Logger.WarnContext(ctx, "agent: this process is taking over, and continues from the last save; if you did not stop the previous owner, check its log",
			"agent", r.cfg.Name, "reason", reason)
	}
}

// previousLoss returns why the owner before claim lost the agent. The boolean result is false if that owner
// released it, or if the lookup fails.
func (r *runner[S]) previousLoss(ctx context.Context, claim *client.Claim) (string, bool) {
	ctx, cancel := context.WithTimeout(ctx, noteTimeout)
	defer cancel()
	holding, err := claim.Agent().Owner(ctx)
	if err != nil || len(holding.Holders) == 0 {
		return "", false
	}
	granted := holding.Holders[0].Since
	m, ok := r.firstOwnerChange(ctx, client.HistoryQuery{Since: granted})
	if ok && m.Kind == hawser.MomentTakenOver { // the takeover event is not the cause; look for the earlier event in which the previous owner lost the claim
		m, ok = r.firstOwnerChange(ctx, client.HistoryQuery{Since: m.Since, Before: granted})
	}
	return m.Text, ok
}

// lookupPeriod is the time in which a client looks up the reasons for at most maxStarting takeovers. Each
// lookup scans the cluster's history, which grows with each takeover.
const lookupPeriod = 10 * time.Second

// lookupBudget limits the lookups of one client. It is safe for concurrent use.
type lookupBudget struct {
	mu    sync.Mutex // guards the fields below
	since time.Time
	used  int
	// latest is the lookup that began last.
	latest *lookup
}

// lookup is one search for the reason of a takeover. isLoss is valid once done is closed.
type lookup struct {
	done   chan struct{}
	isLoss bool
}

// do returns the result of find, if the budget allows another lookup. Otherwise the latest lookup decides
// whether the takeover counts as a loss.
func (b *lookupBudget) do(find func() (string, bool)) (reason string, isLoss bool) {
	l, isOwn := b.begin()
	if !isOwn {
		<-l.done // a lookup ends within noteTimeout
		return "not looked up, because this process takes over many agents at once", l.isLoss
	}
	defer close(l.done)
	reason, l.isLoss = find()
	return reason, l.isLoss
}

// begin returns a new lookup and true, or the latest one if the budget is used up.
func (b *lookupBudget) begin() (*lookup, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if time.Since(b.since) >= lookupPeriod {
		b.since, b.used = time.Now(), 0
	}
	if b.used == maxStarting {
		return b.latest, false
	}
	b.used++
	b.latest = &lookup{done: make(chan struct{})}
	return b.latest, true
}

// firstOwnerChange returns the first loss or takeover of the agent that q selects.
func (r *runner[S]) firstOwnerChange(ctx context.Context, q client.HistoryQuery) (client.Moment, bool) {
	q.Agent = r.client.Agent(r.cfg.Name).ID().Name
	for m, err := range r.client.Cluster().History(ctx, q) {
		if err != nil {
			break // do not retry, because the result is only logged
		}
		if m.Kind == hawser.MomentClaimLost || m.Kind == hawser.MomentTakenOver {
			return m, true
		}
	}
	return client.Moment{}, false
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
