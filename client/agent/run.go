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
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/anomaly"
	"github.com/hawserdb/hawser/client/health"
	"github.com/hawserdb/hawser/client/internal/transient"
	"github.com/hawserdb/hawser/client/internal/watchdog"
	"github.com/hawserdb/hawser/internal/async"
)

// Done is what a step returns that was the agent's last. What the step made of the
// state is saved. Processes that wait for the agent at that moment end with it, and do no
// step; one that is started later does, unless [Config].Once is set.
var Done = errors.New("the agent is done") //nolint:errname,staticcheck // it is no failure, as io.EOF is none

// isDone reports whether err says that the agent is done, and nothing else: an error that
// is joined with [Done] is one.
func isDone(err error) bool {
	if several, ok := err.(interface{ Unwrap() []error }); ok {
		return !slices.ContainsFunc(several.Unwrap(), func(e error) bool { return !isDone(e) })
	}
	return err == Done || err != nil && isDone(errors.Unwrap(err)) //nolint:errorlint // looks at each layer itself
}

// Step is what an agent does over and over. It changes the state of its turn, and
// returns nil, [Done], or an error, which ends [Run] unless it passes; what it has done to
// the state is then dropped. One step runs at a time. It ends soon when its context does.
type Step[S any] func(ctx context.Context, t *Turn[S]) error

// StepError is an error that a step has returned. What it is about is the step's: an
// error of another agent that it has looked at says nothing about this one.
type StepError struct {
	Agent string
	Err   error
}

// Error implements error.
func (e *StepError) Error() string { return fmt.Sprintf("agent %q: step: %v", e.Agent, e.Err) }

// Unwrap returns Err.
func (e *StepError) Unwrap() error { return e.Err }

// Config describes an agent.
type Config[S any] struct {
	// Name of the agent. Required.
	Name string
	// New returns the state of an agent that has no version; nil is the zero value.
	New func() *S
	// Check returns an error for a state with which the agent must not go on.
	Check func(*S) error
	// Codec makes bytes of states; nil is [JSON].
	Codec Codec
	// Schema is recorded with each version, Migrations lead from older ones to it.
	Schema     string
	Migrations []Migration

	// Once has an agent that is done stay done: Run returns nil without a step, however late
	// it is called, until somebody saves another version or rolls the agent back. Set it
	// where processes are started again whatever they end with.
	Once bool

	// Every is after how many steps the state is saved; 0 is 1, after each.
	Every int
	// Interval is after how long it is saved at the latest, if there is something
	// new; 0 is 5 minutes. A step need not end for that: what the ones before it
	// came to is saved.
	Interval time.Duration
	// TTL is how long the ownership outlives this process; 0 is hawser.DefaultTTL.
	TTL time.Duration
	// Priority puts this instance before others that wait.
	Priority int32
	// Grace is how long a step may go on once Run's context has ended; 0 is 5
	// seconds.
	Grace time.Duration

	// StepLimit is how long a step may take, without its waits for messages, until
	// [HealthHandler] says that the agent has a problem; a negative limit is for ever.
	//
	// If StepLimit, Failover and Yield are all unset, an instance that waits takes over when this
	// one fails checks or hangs. A step hangs if it shows no progress for 20 s, and for four times
	// as long as any step before. Effects in flight and the first steps of an owner have 10 minutes
	// or more. See docs/agents.md.
	StepLimit time.Duration

	// Health are checks of this process, which the caller starts and closes: what they
	// come to is part of what [HealthHandler] and the reports say. Nil is none.
	Health *health.Monitor
	// Report adds to what this instance reports to the cluster every second, such as
	// metrics of its own. It must not block. See docs/resilience.md.
	Report func(*hawser.HealthReport)
	// Anomalies judges the metrics that the steps give it (Observe); what it has found in
	// the last ten minutes is reported too, and shown by "hawser agent anomalies". The
	// cluster keeps the newest metrics, and the detector of the next owner starts with them. The
	// caller closes it. Nil is none.
	Anomalies *anomaly.Detector
	// Failover has an instance that waits for the agent take it over within half a minute of
	// when this one has become unhealthy: it fails checks, or a step shows no progress for
	// StepLimit, 20 s if that is 0. A step shows progress when it saves, gets a message, or
	// begins or ends an effect; one that works for longer says so ([Turn.Progress]). Unlike
	// the default, this limit is the same for every step.
	Failover bool
	// Yield is Failover without a limit of its own, and with StepLimit for the whole step: it
	// has the cluster give the agent to a healthy instance that waits for it while
	// this one is unhealthy: it fails checks, or takes longer than StepLimit for a step.
	Yield bool

	// IsTransient reports whether a step that failed with an error may succeed later. The
	// step is then done again, for as long as it takes; the agent stays here. The pauses last at
	// most 3 s, or as long as the service requests with Retry-After. Nil is [IsTransient]. With a
	// function that always returns false every such error ends Run, except errors of the store.
	IsTransient func(error) bool
	// WaitForResolution makes Run wait when a step returns a *hawser.UnknownEffectError, and repeat
	// the step after the effect is resolved ("hawser effect resolve"). By default that error ends
	// Run, in the owner and then in every standby.
	WaitForResolution bool

	// Participant takes part in transactions; its zero value in none.
	Participant Participant[S]

	// OnEvent is told what happens, one event at a time; it must not block.
	OnEvent func(Event)
	// Logger takes the same; nil is slog.Default().
	Logger *slog.Logger
}

const (
	defaultInterval = 5 * time.Minute
	defaultGrace    = 5 * time.Second
	// releaseTime bounds the last save and the release of the ownership.
	releaseTime = 10 * time.Second
)

func (c *Config[S]) withDefaults() error {
	if c.New == nil {
		c.New = func() *S { return new(S) }
	}
	if c.Codec == nil {
		c.Codec = JSON
	}
	if c.Logger == nil {
		c.Logger = slog.Default()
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
		return &hawser.Error{
			Code: hawser.CodeInvalid, Op: "run", Key: c.Name,
			Msg: fmt.Sprintf("every %d steps, interval %v and grace %v must not be negative", c.Every, c.Interval, c.Grace),
		}
	}
	for i, m := range c.Migrations {
		if m.Migrate == nil || m.From == m.To {
			return &hawser.Error{Code: hawser.CodeInvalid, Op: "run", Key: c.Name, Msg: fmt.Sprintf("migration %d, from schema %q to %q, leads nowhere", i, m.From, m.To)}
		}
	}
	return nil
}

// Run runs an agent: it waits until this process owns it, restores its state, and
// does one step after the other. It returns nil when a step has returned [Done], here or,
// while this process waited, in another one; and when ctx has ended and what was done is
// saved. It goes on through the loss of
// the ownership: it waits for it again, and goes on from what was saved last. After an error
// that passes, of the store or of a step ([Config].IsTransient), it keeps the agent and does
// the step again.
//
// Errors: *StepError with any other of a step; *SchemaError; *QuarantinedError; one that
// matches hawser.ErrCorrupt when the agent has versions and none is good; that of a save
// that no repeat can heal, such as hawser.ErrTooLarge; hawser.ErrWrongCluster when a cluster on
// this machine was replaced. The agent is then free for another instance.
func Run[S any](ctx context.Context, c *client.Client, cfg Config[S], step Step[S]) error {
	return run(ctx, &runner[S]{cfg: &cfg, client: c, step: step})
}

// run is Run, or, with a claim, runs the agent under that: until it is lost, and
// without giving it back.
func run[S any](ctx context.Context, r *runner[S]) (err error) {
	cfg, claim := r.cfg, r.claim
	if r.step == nil {
		return &hawser.Error{Code: hawser.CodeInvalid, Op: "run", Key: cfg.Name, Msg: "it needs a step"}
	}
	if err := cfg.withDefaults(); err != nil {
		return err
	}
	vitals, discharge := admit(cfg)
	defer discharge()
	r.vitals = vitals
	reporting, stop := context.WithCancel(context.WithoutCancel(ctx))
	var reporter sync.WaitGroup
	reporter.Go(func() { r.report(reporting, &r.reporter) })
	defer reporter.Wait()
	defer stop()
	if claim != nil {
		defer claim.Report(&r.reporter)()
	}
	defer func() { r.tell(Event{Kind: Ended, Err: err}) }()
	var replaced replacement
	for pause := firstPause; ; pause = min(2*pause, maxPause) {
		began := time.Now()
		err := r.own(ctx)
		switch {
		case err == nil:
			return nil
		case errors.Is(err, errReclaim) && claim == nil:
			continue
		case !transient.Lost(err) && !transient.Is(err):
			return err
		case ctx.Err() != nil:
			return fmt.Errorf("agent %q: stopped, and what it did last is not saved: %w", cfg.Name, err)
		case replaced.isFinal(err):
			return fmt.Errorf("agent %q: %s: %w", cfg.Name, replacedText, err)
		}
		r.tell(Event{Kind: Lost, Err: err})
		if claim != nil && over(claim, err) {
			return err
		}
		if time.Since(began) > maxPause {
			pause = firstPause
		}
		async.Sleep(ctx, pause) // then own says so
	}
}

// over reports whether nothing can be done under a claim any more.
func over(claim *client.Claim, err error) bool {
	return claim.Err() != nil || errors.Is(err, hawser.ErrFenced) || errors.Is(err, errReclaim)
}

type runner[S any] struct {
	cfg    *Config[S]
	client *client.Client
	step   Step[S]
	// claim is the one that it was given, nil for none: then it waits for one.
	claim *client.Claim
	// isLater reports whether a version was saved after this process, or its pool, began to
	// run the agent; nil while it is not known when that was.
	isLater  func(hawser.Version) bool
	vitals   *vitals
	reporter client.Reporter
	// pause is the last one after an outage, when rested steps had been done; stalled is what
	// was told of it.
	pause   time.Duration
	rested  uint64
	stalled string
	// reclaim is set when the claim must be released so that an effect can be resolved. reclaimed
	// is the fence of the last claim that was released for that reason.
	reclaim   bool
	reclaimed uint64
}

func (r *runner[S]) tell(e Event) {
	e.Agent, e.At = r.cfg.Name, time.Now()
	r.vitals.note(e)
	attrs := []any{"agent", e.Agent}
	if e.Version != 0 {
		attrs = append(attrs, "version", e.Version)
	}
	if e.Err != nil {
		attrs = append(attrs, "error", e.Err)
	}
	r.cfg.Logger.Log(context.Background(), e.Kind.level(), "agent: "+e.Kind.String(), attrs...) //nolint:sloglint // the kinds are few
	if r.cfg.OnEvent != nil {
		r.cfg.OnEvent(e)
	}
}

// own waits for the ownership and uses it until it is lost, the agent is done, or
// ctx ends.
func (r *runner[S]) own(ctx context.Context) (err error) {
	claim := r.claim
	if claim == nil {
		claim, err = r.wait(ctx)
	}
	if err == nil {
		if err = Allowed(ctx, r.client, r.cfg.Name); err != nil {
			r.release(ctx, claim)
		}
	}
	switch {
	case err != nil && ctx.Err() != nil:
		return nil //nolint:nilerr // stopped, and there is nothing to save
	case err != nil:
		return err
	}
	r.vitals.hold(claim)
	r.tell(Event{Kind: Owned})
	r.logTakeover(ctx, claim)
	stopLearning := r.learn(ctx)
	// The ownership outlives ctx: the last save needs it.
	err = claim.Do(context.WithoutCancel(ctx), func(owned context.Context) error {
		defer r.keepListed(ctx, claim)()
		defer r.logLoss(owned, claim)()
		return r.persist(ctx, owned, claim)
	})
	stopLearning()
	if gone := claim.Err(); gone != nil && err != nil {
		return errors.Join(gone, err)
	}
	r.release(ctx, claim)
	return err
}

// release gives back a claim that it was not given.
func (r *runner[S]) release(ctx context.Context, claim *client.Claim) {
	if r.claim != nil {
		return
	}
	giveBack(ctx, claim)
}

func giveBack(ctx context.Context, claim *client.Claim) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTime)
	defer cancel()
	// If it cannot be released it ends with its time to live.
	_ = claim.Release(ctx)
}

// wait waits until the agent is this process's, and keeps up with its state until
// then.
func (r *runner[S]) wait(ctx context.Context) (*client.Claim, error) {
	r.tell(Event{Kind: Waiting})
	if err := r.begin(ctx); err != nil {
		return nil, err
	}
	following, stop := context.WithCancel(ctx)
	followed := make(chan struct{})
	go func() {
		defer close(followed)
		r.follow(following)
	}()
	defer func() {
		stop()
		<-followed
	}()
	return r.client.Agent(r.cfg.Name).Claim(ctx, client.TTL(r.cfg.TTL), client.Priority(r.cfg.Priority), client.Reports(&r.reporter))
}

// follow keeps up with the agent until ctx ends. It is a help only: what is not here
// at the grant is fetched then.
func (r *runner[S]) follow(ctx context.Context) {
	for _, err := range r.client.Agent(r.cfg.Name).Follow(ctx) {
		if err != nil {
			return
		}
	}
}
