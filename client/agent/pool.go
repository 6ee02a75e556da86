// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/internal/shed"
	"github.com/hawserdb/hawser/client/internal/transient"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/auth"
)

// Pool configures this process as a member of a pool: a group of processes that together run all
// agents under one prefix.
type Pool[S any] struct {
	// Prefix selects the agents. The pool runs every existing agent under it. Required.
	Prefix string
	// Max limits the number of agents that this process runs. If Max is zero, the process runs its
	// full share. A process never runs more than 9,500 agents. Each time the supervisor asks the
	// process to shed load (HAWSER_SHED, see package recovery), the process halves the number of
	// agents that it runs.
	Max int
	// New returns the configuration and the step of the named agent. The pool determines the Name,
	// TTL and Priority. Required.
	New func(name string) (Config[S], Step[S])
	// TTL is the time after which the other members notice that this process is gone and take over
	// its agents. If zero, hawser.DefaultTTL is used.
	TTL time.Duration
	// OnError is called when an agent's run fails. The agent is restarted within 1 s, with a backoff
	// of up to a minute. OnError must not block.
	OnError func(name string, err error)
	// Logger receives a log entry for each failed run of an agent, and for each slow move. If nil,
	// slog.Default() is used.
	Logger *slog.Logger
}

const (
	// rebalanceInterval is how often a member checks that it runs its share of the agents. A
	// membership change triggers a check at once. A member that has too few agents checks again
	// after minRebalanceInterval, with backoff.
	rebalanceInterval, minRebalanceInterval = 2 * time.Second, 50 * time.Millisecond
	// cleanupInterval is the time between a member's checks for agents that it no longer needs to
	// hold.
	cleanupInterval = 30 * time.Second
	// firstRetry is the pause after an agent's first failure, and maxRetry is the longest pause.
	firstRetry, maxRetry = time.Second, time.Minute
	// maxMoveDelay is the time after which a step is stopped so that its agent can move. Without it, an
	// agent with an endless step would never move.
	maxMoveDelay = 10 * time.Minute
)

// RunPool runs this process's share of the pool's agents until ctx ends. It then saves and releases
// each agent, and returns nil.
//
// The members of a pool discover each other through locks, and all have equal shares. A member with
// too few agents claims free ones. A member with too many releases some at random, each after
// its current step. That step gets ten minutes and then Config.Grace, and a slow move is logged.
// A new member therefore gets its share, and the agents of a dead member resume elsewhere
// after one TTL. As with [Run], each agent's claim ensures that no two processes run it at once.
//
// A process holds all of its agents under one lease. If no renewal is confirmed for one TTL, the
// lease is lost and the process must restore all of its agents.
//
// A finished agent stays with its member until another process waits for it or it is deleted, which
// the member notices within half a minute. No member runs it again while the pool has members. A
// member that starts in an empty pool does run it again, unless Config.Once is set.
//
// After a [SchemaError], a member releases the agent and leaves it alone for a minute. A member that
// can read the agent runs it in addition to its share.
//
// Each member needs a distinct instance name (client.Config.Instance). With access control, it needs
// the role write for the prefix and for pool/PREFIX, where the members' locks are.
func RunPool[S any](ctx context.Context, c *client.Client, p Pool[S]) error {
	if p.New == nil || p.Prefix == "" || p.Max < 0 {
		return &hawser.Error{Code: hawser.CodeInvalid, Op: "run pool", Key: p.Prefix, Msg: "Prefix and New are required, and Max must not be negative"}
	}
	p.TTL = cmp.Or(p.TTL, hawser.DefaultTTL)
	if p.Logger == nil {
		p.Logger = slog.Default()
	}
	f := &poolRunner[S]{Pool: p, client: c, restoring: make(chan struct{}, maxStarting), level: shed.Level()}
	var replaced replacement
	for ctx.Err() == nil {
		err := f.serve(ctx)
		switch {
		case ctx.Err() != nil:
		case err != nil && isPermanent(err):
			return err
		case replaced.isFinal(err):
			return fmt.Errorf("pool %q: %s: %w", p.Prefix, replacedText, err)
		case err != nil:
			f.Logger.Warn("pool: this process cannot run any agents", "prefix", f.Prefix, "error", err)
			async.Sleep(ctx, firstRetry)
		}
	}
	return nil
}

// poolRunner holds the state of one call to RunPool.
type poolRunner[S any] struct {
	Pool[S]

	client *client.Client
	// restoring is the pool's semaphore for the reads between a grant and the first step.
	restoring chan struct{}
	// began is the earliest known time at which the pool had members, in Unix nanoseconds of the
	// cluster's clock, or 0 if unknown.
	began atomic.Int64
	// level counts the supervisor's requests to shed load. It is reset to 0 once the pool has
	// lowered Max, its limit on agents, accordingly. soft is true if this process may run more than
	// Max agents when the other members have no capacity.
	level   int
	soft    bool
	records attemptRecords
}

// serve runs agents under one lease until the lease is lost or ctx ends.
func (f *poolRunner[S]) serve(ctx context.Context) error {
	lease, err := f.client.OpenLease(ctx, f.TTL)
	if err != nil {
		return err
	}
	if err := f.shedLoad(ctx, lease); err != nil {
		f.release(ctx, lease)
		return err
	}
	w := &poolMonitor[S]{
		poolRunner: f, lease: lease, running: map[string]*pooledAgent{}, refused: map[string]*refusal{},
		changed: make(chan struct{}, 1), pause: minRebalanceInterval, lastCleanup: time.Now(),
	}
	err = w.run(ctx)
	if lease.Err() == nil {
		f.release(ctx, lease)
		return err
	}
	return lease.Err()
}

func (f *poolRunner[S]) release(ctx context.Context, lease *client.Lease) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
	defer cancel()
	_ = lease.Release(ctx) // if the release fails, the lease expires after its TTL
}

// lockPrefix returns the name prefix of the locks that processes hold to show that they are members
// of the pool.
func (f *poolRunner[S]) lockPrefix() string { return "pool/" + strings.TrimSuffix(f.Prefix, "/") }

// explainDenial replaces the denial of a call on the members' locks with an error that names the rule that a
// pool needs. The node suggests a rule for that one call, which is not enough. Other errors are unchanged.
func (f *poolRunner[S]) explainDenial(ctx context.Context, err error) error {
	if !errors.Is(err, hawser.ErrPermissionDenied) {
		return err
	}
	access, explainErr := f.client.Access().Explain(ctx, "", "acquire", f.lockPrefix())
	if explainErr != nil || access.Allowed {
		return err
	}
	rule := auth.Rule{Identity: access.Identity, Role: auth.Write, Namespace: f.client.Namespace(), Prefix: f.lockPrefix()}
	return hawser.Errorf(hawser.CodePermissionDenied, "run pool", f.Prefix,
		"%s lacks the role write for %q, where the pool's members hold their locks; an administrator can grant it: %s",
		rule.Identity, rule.Prefix, rule.Grant())
}

// isLater reports whether v was saved after the pool's first member started.
func (f *poolRunner[S]) isLater(v hawser.Version) bool {
	began := f.began.Load()
	return began != 0 && v.CreatedAt.UnixNano() >= began
}

// recordStart moves the pool's start time back if another member knows an earlier one. advertised
// is the start time in that member's lock name. If advertised is missing or invalid, recordStart
// uses joined, the time at which the member joined.
func (f *poolRunner[S]) recordStart(advertised string, joined time.Time) {
	at, err := strconv.ParseInt(advertised, 10, 64)
	if err != nil || at <= 0 {
		at = joined.UnixNano()
	}
	for before := f.began.Load(); before == 0 || at < before; before = f.began.Load() {
		if f.began.CompareAndSwap(before, at) {
			return
		}
	}
}

// lockName returns the name of the lock that marks this process as a pool member. The name encodes
// the member's agent limit and instance name. If the pool has other members, the name also encodes
// the pool's start time.
func (f *poolRunner[S]) lockName() string {
	name := f.lockPrefix() + "/" + limitName(f.Max, f.soft) + "-" + url.PathEscape(f.client.Instance())
	if began := f.began.Load(); began != 0 {
		name += "/" + strconv.FormatInt(began, 10)
	}
	return name
}

// members lists the members of the pool.
func (f *poolRunner[S]) members(ctx context.Context) (members []poolMember, err error) {
	seen := map[string]bool{}
	for h, err := range f.client.Holdings(ctx, hawser.ResourceLock, f.lockPrefix()) {
		if err != nil {
			return nil, f.explainDenial(ctx, err)
		}
		segment, ok := strings.CutPrefix(h.Resource.Name.Name, f.lockPrefix()+"/")
		limit, member, split := strings.Cut(segment, "-")
		n, soft, err := parseLimit(limit)
		if !ok || !split || err != nil || len(h.Holders) == 0 || seen[h.Holders[0].Instance] {
			continue
		}
		seen[h.Holders[0].Instance] = true
		_, began, _ := strings.Cut(member, "/")
		f.recordStart(began, h.Holders[0].Since)
		members = append(members, poolMember{h.Holders[0].Instance, n, soft})
	}
	return members, nil
}

// pooledAgent is an agent that this process runs, or holds after the agent has finished.
type pooledAgent struct {
	claim *client.Claim
	since time.Time
	// stop ends halting. That stops the agent, and gives its step Config.Grace to finish.
	stop    context.CancelFunc
	halting context.Context //nolint:containedctx // is canceled when the step's grace period begins
	// finish stops the agent after its current step, however long that takes.
	finish context.CancelFunc
	// finishesStep is set if the agent was working when it was asked to move.
	finishesStep atomic.Bool
	// tracker is the status of the agent's current run, or nil.
	tracker atomic.Pointer[statusTracker]
	// stopped is true once the agent was asked to stop. Only the goroutine of poolMonitor.run
	// accesses the field.
	stopped bool
	// isUnreadable is true if the agent was left to another build. It is valid once done is closed.
	isUnreadable bool
	// idle is closed when the agent finishes. done is closed when the agent's claim is released.
	idle, done chan struct{}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// supervise runs a claimed agent and restarts it after each failure, until ctx ends, the claim is
// lost, or the agent is left to another build. It then releases the claim.
func (f *poolRunner[S]) supervise(ctx context.Context, m *pooledAgent) {
	defer close(m.done)
	defer releaseClaim(ctx, m.claim)
	defer m.stop()
	name := m.claim.Agent().ID().Name
	isRestart := false
	for failures := 0; ; failures++ {
		began := time.Now()
		err := f.runOne(ctx, name, m, isRestart)
		isRestart = true
		if ctx.Err() != nil || isClaimOver(m.claim, err) {
			return
		}
		if err == nil {
			close(m.idle)
			wait(ctx, m.claim, nil)
			return
		}
		if time.Since(began) > maxRetry {
			failures = 0
		}
		f.Logger.Warn("pool: agent failed", "agent", name, "failures", failures, "error", err)
		if f.OnError != nil {
			f.OnError(name, err)
		}
		m.isUnreadable = isUnreadable(name, err)
		if m.isUnreadable || !awaitRetry(ctx, m.claim, err, failureDelay(err, failures)) {
			return
		}
	}
}

// awaitRetry reports err as the agent's problem for the duration of delay. It returns false if ctx or
// the claim has ended.
func awaitRetry(ctx context.Context, claim *client.Claim, err error, delay time.Duration) bool {
	var reporter client.Reporter
	defer claim.Report(&reporter)()
	for ; delay > 0; delay -= reportInterval {
		reporter.Set(hawser.HealthReport{Problem: err.Error()})
		if !wait(ctx, claim, time.After(min(delay, reportInterval))) {
			return false
		}
	}
	return true
}

// failureDelay returns the time until the next attempt of an agent that has failed with err, after
// the given number of earlier failures.
func failureDelay(err error, failures int) time.Duration {
	return max(withJitter(min(firstRetry<<min(failures, 10), maxRetry)), transient.RetryAfter(err))
}

// withJitter returns a random duration between half of d and d, so that agents that fail together do not
// retry together.
func withJitter(d time.Duration) time.Duration { return d/2 + rand.N(d/2+1) }

// wait blocks until the timer channel until fires, ctx ends, or the claim ends. It reports whether
// the timer fired.
func wait(ctx context.Context, claim *client.Claim, until <-chan time.Time) bool {
	select {
	case <-until:
		return true
	case <-claim.Done():
	case <-ctx.Done():
	}
	return false
}

func (f *poolRunner[S]) runOne(ctx context.Context, name string, m *pooledAgent, isRestart bool) error {
	cfg, step := f.New(name)
	cfg.Name, cfg.TTL = name, f.TTL
	if step == nil {
		return fmt.Errorf("agent %q: Pool.New returned a nil step", name)
	}
	r := &runner[S]{
		cfg: &cfg, client: f.client, step: step, claim: m.claim, pooled: m, records: &f.records,
		isRestart: isRestart, isLater: f.isLater, restoring: permit{semaphore: f.restoring},
	}
	defer r.restoring.End()
	// Wait before the run begins, so that thousands of queued agents send no health reports.
	if err := m.claim.Do(ctx, r.restoring.Begin); err != nil {
		return err
	}
	grace := cmp.Or(cfg.Grace, defaultGrace)
	defer context.AfterFunc(ctx, func() { f.warnOfSlowMove(name, m, grace) })()
	return run(ctx, r)
}

// warnOfSlowMove logs a warning unless an agent that was asked to move stops within grace.
func (f *poolRunner[S]) warnOfSlowMove(name string, m *pooledAgent, grace time.Duration) {
	if async.Sleep(m.halting, grace) {
		f.Logger.Warn("pool: a move waits for the agent's step; return from the step sooner, or wait with Turn.Message",
			"agent", name, "grace", grace, "limit", maxMoveDelay)
	}
}
