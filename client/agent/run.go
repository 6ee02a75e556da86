// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/anomaly"
	"github.com/hawserdb/hawser/client/health"
	"github.com/hawserdb/hawser/client/internal/deflog"
	"github.com/hawserdb/hawser/client/internal/link"
	"github.com/hawserdb/hawser/client/internal/stepping"
	"github.com/hawserdb/hawser/client/internal/transient"
	"github.com/hawserdb/hawser/client/internal/watchdog"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/config"
	"github.com/hawserdb/hawser/internal/flowcontrol"
)

// Done is returned by a step to indicate that it was the agent's last. The step's changes are
// saved. Processes that are waiting for the agent at that moment also finish, without running a
// step. A process that starts later runs steps again, unless [Config].Once is set.
var Done = errors.New("the agent is done") //nolint:errname,staticcheck // like io.EOF, it is not a failure

// isDone reports whether err is or wraps [Done] and contains no other error. An error that is
// joined with Done still counts as a failure.
func isDone(err error) bool { return isOnly(err, Done) }

// isOnly reports whether err is or wraps target and contains no other error.
func isOnly(err, target error) bool {
	if several, ok := err.(interface{ Unwrap() []error }); ok {
		return !slices.ContainsFunc(several.Unwrap(), func(e error) bool { return !isOnly(e, target) })
	}
	return err == target || err != nil && isOnly(errors.Unwrap(err), target) //nolint:errorlint // errors.Is would also match a joined error that contains other errors besides target
}

// Step is the function that an agent runs repeatedly. It modifies t.State and returns nil, [Done]
// or an error. After an error, the step's changes are discarded, and [Run] returns unless the error
// is transient. A step that conflicts with a transaction is repeated; see [Turn.Wait]. Only one step
// runs at a time. A step must return promptly when its context ends.
type Step[S any] func(ctx context.Context, t *Turn[S]) error

// StepError wraps an error that a step returned. The wrapped error concerns the step's own work: it
// may, for example, be about another agent that the step read, and not about this agent.
type StepError struct {
	Agent string
	Err   error
}

// Error implements error.
func (e *StepError) Error() string { return fmt.Sprintf("agent %q: step: %v", e.Agent, e.Err) }

// Unwrap returns Err.
func (e *StepError) Unwrap() error { return e.Err }

// Config configures an agent.
type Config[S any] struct {
	// Name is the name of the agent. Required.
	Name string
	// New returns the initial state of an agent that has no version. If nil, the zero value is
	// used.
	New func() *S
	// Check returns an error for a state from which the agent must not resume. The agent also votes
	// against a transaction that would store such a state.
	Check func(*S) error
	// Codec encodes and decodes the state. If nil, [JSON] is used.
	Codec Codec
	// Schema is recorded with each version. Migrations convert older schemas to it.
	Schema     string
	Migrations []Migration

	// Once keeps a finished agent finished: every later call to Run returns nil without running a
	// step, until another version is saved or the agent is rolled back. Set it if processes are
	// restarted regardless of their exit status.
	Once bool

	// Every is the number of steps between saves. If zero, the state is saved after each step.
	Every int
	// Interval is the longest time that completed steps stay unsaved. If zero, it is 5 minutes.
	// Completed steps are saved even while a later step is still running.
	Interval time.Duration
	// TTL is how long the claim lasts after this process dies. If zero, hawser.DefaultTTL is used.
	TTL time.Duration
	// StreamTTL is the time for which the cluster keeps the chunks of [Turn.Stream]. If zero,
	// hawser.DefaultStreamTTL is used.
	StreamTTL time.Duration
	// Priority ranks this instance among the instances that wait for the agent. Higher values go
	// first.
	Priority int32
	// Grace is the time that a step gets to finish after Run's context ends. If zero, it is 5
	// seconds. A step that needs longer is cut: its context ends, and a warning is logged.
	Grace time.Duration

	// StepLimit is how long a step may run, excluding waits for messages, before [HealthHandler]
	// reports a problem. A negative value means no limit.
	//
	// If StepLimit, Failover and Yield are all unset, a waiting instance takes over when this
	// instance fails checks or hangs. A step counts as hung when its time without progress exceeds
	// both 20 s and four times the longest such time of an earlier step. Effects in flight and the
	// first steps of an owner get at least 10 minutes. See docs/agents.md.
	StepLimit time.Duration

	// Health holds optional health checks of this process. Their results are included in
	// [HealthHandler] and in the reports to the cluster. The caller starts and closes the monitor.
	Health *health.Monitor
	// Report can add data, such as custom metrics, to the report that this instance sends to the
	// cluster every second. It must not block. See docs/resilience.md.
	Report func(*hawser.HealthReport)
	// Anomalies is an optional detector for the metrics that steps pass to its Observe method.
	// Anomalies of the last ten minutes are reported to the cluster and shown by "hawser agent
	// anomalies". The cluster stores the newest metrics, and the next owner's detector starts from
	// them. The caller closes the detector.
	Anomalies *anomaly.Detector
	// Failover makes a waiting instance take over the agent within half a minute after this
	// instance becomes unhealthy. An instance is unhealthy if it fails checks, or if a step shows
	// no progress for StepLimit (20 s if zero). A step shows progress when it saves, receives a
	// message, or begins or ends an effect. A step that needs longer calls [Turn.Progress]. Unlike
	// the default, this limit is the same for every step.
	Failover bool
	// Yield is like Failover, except that StepLimit has no default and applies to the whole step.
	// The cluster moves the agent to a healthy waiting instance while this instance fails checks or
	// a step exceeds StepLimit.
	Yield bool

	// IsTransient reports whether a step that failed with an error may succeed later. If so, this
	// process keeps the agent and retries the step indefinitely. It pauses between attempts for at
	// most 3 s, or for as long as the service requests with Retry-After. If nil, [IsTransient] is
	// used. If the function always returns false, every error ends Run, except transient errors of
	// the store.
	IsTransient func(error) bool
	// WaitForResolution makes Run wait when a step returns a *hawser.UnknownEffectError, and repeat
	// the step after the effect is resolved ("hawser effect resolve"). By default that error ends
	// Run, in the owner and then in every standby.
	WaitForResolution bool

	// Participant lets the agent take part in transactions. With the zero value it takes part in
	// none.
	Participant Participant[S]

	// OnEvent is called for each event, one at a time. It must not block.
	OnEvent func(Event)
	// Logger receives a log entry for each [Event]. If nil, warnings and errors go to slog.Default().
	Logger *slog.Logger
}

const (
	defaultInterval = 5 * time.Minute
	defaultGrace    = 5 * time.Second
	// releaseTimeout limits the last save and the release of the claim.
	releaseTimeout = 10 * time.Second
)

func (c *Config[S]) withDefaults() error {
	if c.Logger == nil {
		c.Logger = deflog.New("")
	}
	if c.IsTransient == nil {
		c.IsTransient = IsTransient
	}
	if c.Failover {
		c.Yield = true
		c.StepLimit = cmp.Or(c.StepLimit, watchdog.Quiet)
	}
	c.Every = cmp.Or(c.Every, 1)
	c.Interval = cmp.Or(c.Interval, defaultInterval)
	c.TTL = cmp.Or(c.TTL, hawser.DefaultTTL)
	c.Grace = cmp.Or(c.Grace, defaultGrace)
	if c.Every < 0 || c.Interval < 0 || c.Grace < 0 {
		return hawser.Errorf(hawser.CodeInvalid, "run", c.Name,
			"Every (%d), Interval (%v) and Grace (%v) must not be negative", c.Every, c.Interval, c.Grace)
	}
	return c.withStateDefaults("run")
}

// Run runs an agent. It waits until this process owns the agent, restores the state, and calls step
// repeatedly. If the process loses ownership, Run waits to regain it and resumes from the last
// save. After a transient error of the store or of a step ([Config].IsTransient), Run keeps the
// agent and retries the step.
//
// Of the agents on one *client.Client, at most 64 ask for their claims at once, and at most 64 restore their
// states.
//
// Run returns nil when a step returns [Done], either in this process or in another one while this
// process waits. It also returns nil when ctx has ended and all completed steps are saved.
// Otherwise it frees the agent for another instance and returns:
//   - a *StepError for any other error of a step, also for a conflict or a fence of another agent
//   - a *SchemaError or a *QuarantinedError
//   - an error that matches hawser.ErrCorrupt if the agent has versions but none is valid
//   - the permanent error of a save, such as hawser.ErrTooLarge
//   - hawser.ErrWrongCluster if a cluster on this machine was replaced
func Run[S any](ctx context.Context, c *client.Client, cfg Config[S], step Step[S]) error {
	limits, leave := startLimitsOf(c)
	defer leave()
	return run(ctx, &runner[S]{
		records: new(attemptRecords),
		cfg:     &cfg, client: c, step: step,
		claiming: permit{semaphore: limits.claiming}, restoring: permit{semaphore: limits.restoring}, lookups: &limits.lookups,
	})
}

// run implements Run. If r.claim is set, run uses that claim until it is lost, and does not release
// it.
func run[S any](ctx context.Context, r *runner[S]) (err error) {
	cfg, claim := r.cfg, r.claim
	if r.step == nil {
		return &hawser.Error{Code: hawser.CodeInvalid, Op: "run", Key: cfg.Name, Msg: "a step function is required"}
	}
	if err := cfg.withDefaults(); err != nil {
		return err
	}
	defer link.Of(r.client).Pin(r.client.Agent(cfg.Name).ID())()
	tracker, unregister := register(cfg)
	defer unregister()
	r.tracker = tracker
	defer r.watchCallbacks()()
	if r.pooled != nil {
		r.pooled.tracker.Store(tracker)
		defer r.pooled.tracker.Store(nil)
	}
	reporting, stop := context.WithCancel(context.WithoutCancel(ctx))
	var reporter sync.WaitGroup
	reporter.Go(func() { r.report(reporting, &r.reporter) })
	defer reporter.Wait()
	defer stop()
	if claim != nil {
		defer claim.Report(&r.reporter)()
	}
	defer func() { r.emit(Event{Kind: Ended, Err: err}) }()
	var replaced replacement
	for pause := firstPause; ; pause = min(2*pause, maxPause) {
		began := time.Now()
		err := r.own(ctx)
		switch {
		case err == nil:
			return nil
		case errors.Is(err, errReclaim) && claim == nil:
			continue
		case r.served != nil || isPermanent(err):
			return err
		case ctx.Err() != nil:
			return fmt.Errorf("agent %q: stopped before its latest steps were saved: %w", cfg.Name, err)
		case replaced.isFinal(err):
			return fmt.Errorf("agent %q: %s: %w", cfg.Name, replacedText, err)
		}
		r.emit(Event{Kind: Lost, Err: err})
		if claim != nil && isClaimOver(claim, err) {
			return err
		}
		if time.Since(began) > maxPause {
			pause = firstPause
		}
		async.Sleep(ctx, pause) // if ctx ends, the next call to own notices
	}
}

type runner[S any] struct {
	cfg    *Config[S]
	client *client.Client
	step   Step[S]
	// claim is the claim that the caller supplied. If nil, the runner acquires its own.
	claim *client.Claim
	// isRestart is set once the agent has been started under the supplied claim.
	isRestart bool
	// pooled is the agent's entry in its pool. It is nil under Run and Serve.
	pooled *pooledAgent
	// served describes why [Serve] has claimed the agent: its unread messages and its wake time. It
	// is nil under Run and RunPool.
	served *activation
	// parts is nil under Run and RunPool, whose agents keep their states between steps.
	parts *keptState
	// claiming, restoring and lookups are the runner's part of the [startLimits]. A pool sets only
	// restoring, and Serve sets none.
	claiming, restoring permit
	lookups             *lookupBudget
	// isLater reports whether a version was saved after this process, or its pool, started. The
	// field is nil until that start time is known.
	isLater  func(hawser.Version) bool
	tracker  *statusTracker
	reporter client.Reporter
	commits  stepCommits
	// records is shared by the runners of one pool or service.
	records *attemptRecords
	// stateSize is the size of the state that was last decoded or encoded, in bytes.
	stateSize atomic.Int64
	// warned holds the subjects of the logged warnings. The state lock guards it.
	warned map[hazard][]string
	// releasedFor is the last transaction for which the runner has left the agent to another build.
	releasedFor stepping.Attempt
	// pause is the latest backoff after an outage. stepsAtBackoff is the number of steps that had
	// completed when that backoff began. stalled is the reason in the latest Stalled event.
	pause          time.Duration
	stepsAtBackoff uint64
	stalled        string
	// classified is the latest failure of a step. Only the step goroutine accesses it.
	classified classification
	// reclaim is set when the claim must be released so that an effect can be resolved. reclaimed
	// is the fence of the last claim that was released for that reason.
	reclaim   bool
	reclaimed uint64
}

func (r *runner[S]) emit(e Event) {
	e.Agent, e.At = r.cfg.Name, time.Now()
	r.tracker.record(e)
	attrs := []any{"agent", e.Agent}
	if e.Version != 0 {
		attrs = append(attrs, "version", e.Version)
	}
	if e.Err != nil {
		logged := e.Err
		if text := config.RedactError(logged.Error()); text != logged.Error() {
			logged = errors.New(text)
		}
		attrs = append(attrs, "error", logged)
	}
	level := e.Kind.level()
	if r.served != nil && level == slog.LevelInfo { // under Serve, an agent is claimed and released for every message, so log these events at debug level
		level = slog.LevelDebug
	}
	r.cfg.Logger.Log(context.Background(), level, "agent: "+e.Kind.String(), attrs...) //nolint:sloglint // the message is not a constant, but comes from a small fixed set
	if r.cfg.OnEvent != nil {
		r.cfg.OnEvent(e)
	}
}

// own acquires the claim and runs the agent until the claim is lost, the agent finishes, or ctx
// ends.
func (r *runner[S]) own(ctx context.Context) (err error) {
	claim := r.claim
	if claim == nil {
		claim, err = r.wait(ctx)
	}
	switch {
	case err != nil && ctx.Err() != nil:
		return nil // Run was stopped, and there is nothing to save
	case err != nil:
		return err
	}
	defer r.restoring.End()
	if err := r.admit(ctx, claim); err != nil {
		return r.abandon(ctx, claim, err)
	}
	r.tracker.setClaim(claim)
	r.emit(Event{Kind: Owned})
	if err := claim.Do(ctx, r.restoring.Begin); err != nil {
		return r.abandon(ctx, claim, err)
	}
	r.logTakeover(ctx, claim)
	stopLearning := r.learn(ctx)
	// Keep the ownership after ctx ends, because the last save needs the claim.
	err = claim.Do(context.WithoutCancel(ctx), func(owned context.Context) error {
		defer r.keepListed(ctx, claim)()
		defer r.logLoss(owned, claim)()
		return r.runWithRetries(ctx, owned, claim)
	})
	stopLearning()
	if lost := claim.Err(); lost != nil && err != nil {
		return joinCause(lost, err)
	}
	r.reportFinalError(ctx, claim, err)
	r.release(ctx, claim)
	return err
}

// admit checks that the agent may run. Under Run, it frees its place among the restores afterwards, so
// that OnEvent cannot delay other agents.
func (r *runner[S]) admit(ctx context.Context, claim *client.Claim) error {
	if r.pooled == nil {
		defer r.restoring.End()
	}
	return claim.Do(ctx, func(ctx context.Context) error { return r.checkQuarantine(ctx, claim) })
}

// abandon releases the claim of an agent that could not start because of err, and returns the result of
// [runner.own].
func (r *runner[S]) abandon(ctx context.Context, claim *client.Claim, err error) error {
	err = cmp.Or(claim.Err(), err)
	r.release(ctx, claim)
	if ctx.Err() != nil {
		return nil //nolint:nilerr // Run was stopped, and there is nothing to save
	}
	return err
}

// checkQuarantine is like [Allowed], but uses the answer in the grant unless that answer is older than
// an earlier start of the agent. After a transient error it retries until ctx ends, because giving the
// claim up would cause more work.
func (r *runner[S]) checkQuarantine(ctx context.Context, claim *client.Claim) error {
	needsRecord := r.isRestart || claim.MayBeQuarantined()
	r.isRestart = r.claim != nil
	if !needsRecord {
		return nil
	}
	if err := r.restoring.Begin(ctx); err != nil {
		return err
	}
	for pause := firstPause; ; pause = min(2*pause, maxPause) {
		err := Allowed(ctx, r.client, r.cfg.Name)
		if !transient.Is(err) || r.served != nil {
			return err
		}
		if pause == firstPause || pause == maxPause {
			r.cfg.Logger.WarnContext(ctx, "agent: failed to check for a quarantine; retrying under the claim", "agent", r.cfg.Name, "error", err)
		}
		if !async.Sleep(ctx, pause) {
			return err
		}
	}
}

// release releases the claim, unless the caller supplied it.
func (r *runner[S]) release(ctx context.Context, claim *client.Claim) {
	if r.claim != nil {
		return
	}
	releaseClaim(ctx, claim)
}

func releaseClaim(ctx context.Context, claim *client.Claim) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
	defer cancel()
	// If the release fails, the claim expires after its TTL.
	_ = claim.Release(ctx)
}

// wait blocks until this process owns the agent. While another process owns it, wait keeps this
// process's copy of the state current.
func (r *runner[S]) wait(ctx context.Context) (*client.Claim, error) {
	r.emit(Event{Kind: Waiting})
	if err := r.begin(ctx); err != nil {
		return nil, err
	}
	following, stop := context.WithCancel(ctx)
	var follower sync.WaitGroup
	defer follower.Wait()
	defer stop()
	startFollower := sync.OnceFunc(func() { follower.Go(func() { r.follow(following) }) })
	ctx = flowcontrol.WithClaimGate(ctx, claimGate{&r.claiming, startFollower})
	return r.client.Agent(r.cfg.Name).Claim(ctx, client.TTL(r.cfg.TTL), client.Priority(r.cfg.Priority), client.Reports(&r.reporter))
}

// follow keeps the cached state current until ctx ends. It is only an optimization: missing data is
// fetched when the claim is granted.
func (r *runner[S]) follow(ctx context.Context) {
	link.Of(r.client).Preload(ctx, r.client.Agent(r.cfg.Name))
}
