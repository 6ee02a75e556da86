// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/client/internal/transient"
	"github.com/hawserdb/hawser/internal/async"
)

// Config configures a supervisor.
type Config struct {
	// Agent is the name of the agent, and Client is connected to the cluster that stores its
	// records. Both are required.
	Agent  string
	Client *client.Client
	// Subject controls the process that runs the agent, such as a [Child] or a [Kubernetes]
	// deployment. Required.
	Subject Subject
	Limits  Limits
	// Choose returns the action for a kind of failure. If nil, [For] is used.
	Choose func(Failure) Action
	// Attempts is the number of consecutive attempts before the agent is quarantined (5 if zero).
	// The count restarts once the agent has been healthy for StableFor since the last attempt (10
	// minutes if zero).
	Attempts  int
	StableFor time.Duration
	// Pause is the delay before the second attempt (1 s if zero). It doubles for each further
	// attempt, up to MaxPause (1 minute if zero). The first attempt is immediate.
	Pause, MaxPause time.Duration
	// VerifyWithin limits the time that the supervisor waits after a recovery action for the agent
	// to be healthy again, as reported by [Evidence].Well. If zero, it is 30 s.
	VerifyWithin time.Duration
	// OnDecision is called for each decision, and again with its outcome. It must not block.
	OnDecision func(agent.Decision)
	// Logger logs the same decisions. If nil, slog.Default() is used.
	Logger *slog.Logger
}

const (
	// observeInterval is the interval for polling a [Subject] that does not signal its changes.
	// observeRetryDelay is the pause after a call to Observe fails, and warnInterval is the minimum
	// time between warnings about such failures.
	observeInterval, observeRetryDelay, warnInterval = 100 * time.Millisecond, time.Second, time.Minute
	// recordTimeout limits the time for writing a record.
	recordTimeout = 2 * time.Second
)

func (c *Config) withDefaults() error {
	if c.Agent == "" || c.Client == nil || c.Subject == nil {
		return &hawser.Error{Code: hawser.CodeInvalid, Op: "supervise", Key: c.Agent, Msg: "Agent, Client and Subject are required"}
	}
	set := func(d *time.Duration, value time.Duration) {
		if *d == 0 {
			*d = value
		}
	}
	c.Attempts = cmp.Or(c.Attempts, 5)
	set(&c.StableFor, 10*time.Minute)
	set(&c.Pause, time.Second)
	set(&c.MaxPause, time.Minute)
	set(&c.VerifyWithin, 30*time.Second)
	if c.Choose == nil {
		c.Choose = For
	}
	if c.Logger == nil {
		c.Logger = slog.Default()
	}
	return nil
}

// Supervise monitors and recovers an agent. It returns nil when the agent finishes or ctx ends, and
// an *agent.QuarantinedError when the agent is quarantined. It does not stop the supervised process
// when ctx ends.
func Supervise(ctx context.Context, cfg Config) error {
	if err := cfg.withDefaults(); err != nil {
		return err
	}
	s := &supervisor{Config: cfg, progress: &progressMonitor{agent: cfg.Client.Agent(cfg.Agent)}}
	_, s.progress.isReplica = cfg.Subject.(*Kubernetes)
	if f, ok := cfg.Subject.(Follower); ok {
		defer f.Follow(ctx)()
	}
	defer s.progress.start(ctx, cfg.Client)()
	for ctx.Err() == nil {
		kind, evidence, done, err := s.observe(ctx)
		switch {
		case err != nil:
			if s.mayWarn() {
				s.Logger.Warn("recovery: failed to observe the agent", "agent", s.Agent, "error", err)
			}
			async.Sleep(ctx, observeRetryDelay)
			continue
		case done && s.willRestart(ctx): // the process exited, but its platform will restart it, so keep supervising
		case done, kind == Stuck && s.progress.isOver():
			s.finish(ctx)
			return nil
		case kind != None:
			if err := s.recover(ctx, kind, evidence); err != nil {
				return err
			}
			continue
		}
		s.wait(ctx, observeInterval)
	}
	return nil
}

// mayWarn reports whether warnInterval has passed since the last warning.
func (s *supervisor) mayWarn() bool {
	if time.Since(s.warned) < warnInterval {
		return false
	}
	s.warned = time.Now()
	return true
}

// willRestart reports whether a process that exited with code 0 was only asked to stop, so that its
// platform, such as Kubernetes, will restart it. This is known only for programs that report their
// health. Such programs use agent.Run, which marks the last version when the agent really finishes.
func (s *supervisor) willRestart(ctx context.Context) bool {
	if _, ok := s.Subject.(Finisher); !ok || !s.progress.hasReported() {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	v, err := s.Client.Agent(s.Agent).ShowVersion(ctx, 0)
	return err != nil || !client.Finished(v)
}

// finish notifies the platform that runs the agent, if it is a [Finisher], that the agent has
// finished. It retries until that succeeds or ctx ends.
func (s *supervisor) finish(ctx context.Context) {
	f, ok := s.Subject.(Finisher)
	if !ok {
		return
	}
	for ctx.Err() == nil {
		err := f.Finish(ctx)
		if err == nil {
			break
		}
		if s.mayWarn() {
			s.Logger.Warn("recovery: failed to stop the finished agent; it may be restarted", "agent", s.Agent, "error", err)
		}
		async.Sleep(ctx, s.Pause)
	}
}

type supervisor struct {
	Config

	progress *progressMonitor
	// incarnation identifies the run of the supervised process that the latest observation
	// describes.
	incarnation incarnation
	// warned is the time of the last warning that the supervisor could not observe the supervised
	// process.
	warned time.Time
	streak streak
}

// observe returns the kind of failure that the supervised process currently shows, and the evidence
// for it.
func (s *supervisor) observe(ctx context.Context) (kind Failure, evidence []string, done bool, err error) {
	e, err := s.gatherEvidence(ctx)
	if err != nil {
		return None, nil, false, err
	}
	s.incarnation = incarnationOf(e)
	kind, evidence = Classify(e, s.Limits)
	return kind, evidence, kind == None && e.Exit != nil, nil
}

// gatherEvidence combines what [Subject].Observe and the store report about the supervised process.
func (s *supervisor) gatherEvidence(ctx context.Context) (Evidence, error) {
	e, err := s.Subject.Observe(ctx)
	if err == nil {
		s.progress.complete(&e)
	}
	return e, err
}

// wait blocks until the state of the supervised process may have changed, or until d has passed.
func (s *supervisor) wait(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-s.Subject.Changed():
	case <-ctx.Done():
	}
}

// recover makes one attempt to remedy a failure. It returns an error only if the agent is
// quarantined.
func (s *supervisor) recover(ctx context.Context, kind Failure, evidence []string) error {
	began := time.Now()
	attempt := s.streak.begin(kind, began, s.StableFor)
	defer func() { s.streak.lastEnded = time.Now() }()
	d := agent.Decision{At: began, By: s.Client.Instance(), Failure: kind.String(), Evidence: evidence, Attempt: attempt}
	if attempt > s.Attempts && kind != Outage {
		d.Evidence = append(d.Evidence, fmt.Sprintf("%d attempts have not helped for %v", s.Attempts, s.StableFor))
		return s.quarantine(ctx, kind, d)
	}
	pause := s.streak.pause(attempt, s.Pause, s.MaxPause)
	if pause > 0 && kind != Forbidden {
		async.Sleep(ctx, pause)
	}
	if ctx.Err() != nil {
		return nil
	}
	if pause > 0 || kind == Stuck {
		var over string
		if kind, d.Evidence, over = s.recheck(ctx); kind == None {
			d.Action, d.Outcome = "none", over
			s.streak.undoAttempt()
			_, _ = s.report(ctx, d, "")
			return nil
		}
		d.Failure = kind.String()
	}
	if kind == Forbidden || s.isForbidden(ctx) {
		return s.quarantine(ctx, kind, d)
	}
	s.act(ctx, s.Choose(kind), d)
	return nil
}

// recheck observes the agent again after the pause that precedes an action. It returns the current
// failure, or the reason why no action is needed any more. For example, a stuck agent may have made
// progress during the pause.
func (s *supervisor) recheck(ctx context.Context) (kind Failure, evidence []string, over string) {
	s.progress.poll(ctx)
	kind, evidence, _, err := s.observe(ctx)
	if err != nil {
		return None, nil, "it cannot be observed: " + err.Error()
	}
	return kind, evidence, "nothing is wrong any more"
}

// isForbidden reports whether the agent is quarantined. It returns false if the store does not
// respond. That is safe, because the agent's program cannot start without the store and then checks
// the quarantine itself.
func (s *supervisor) isForbidden(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	r, err := agent.ReadRecord(ctx, s.Client, s.Agent)
	return err == nil && r.Quarantined
}

// act performs an action and waits for its outcome. An action that cannot start because of an
// external outage does not count as an attempt.
func (s *supervisor) act(ctx context.Context, action Action, d agent.Decision) {
	d.Action = action.String()
	before := s.incarnation
	err := s.Subject.Act(ctx, action, d)
	_, _ = s.report(ctx, d, "")
	switch {
	case err == nil:
		s.streak.blocked = 0
		d.Outcome = s.verify(ctx, before)
	case transient.Outage(err):
		s.streak.undoAttempt()
		s.streak.blocked++
		d.Outcome = "not begun: " + err.Error()
	default:
		d.Outcome = "failed: " + err.Error()
	}
	d.Took = time.Since(d.At)
	_, _ = s.report(ctx, d, "")
}

// incarnation identifies one run of a supervised process. Evidence about one run does not apply to
// the next.
type incarnation struct {
	instance string
	restarts int
}

func incarnationOf(e Evidence) incarnation { return incarnation{e.Instance, e.Restarts} }

// verify waits until the agent is healthy after a recovery action, and returns a description of the
// action's outcome.
func (s *supervisor) verify(ctx context.Context, before incarnation) string {
	until := time.Now().Add(s.VerifyWithin)
	isReady := false
	for time.Now().Before(until) && ctx.Err() == nil {
		e, err := s.gatherEvidence(ctx)
		if err == nil && (e.Instance == "" || incarnationOf(e) != before) {
			kind, _ := Classify(e, s.Limits)
			switch {
			case kind != None: // the agent failed again; the supervisor records the evidence with its next decision
				return "failed: " + kind.String()
			case e.Well || e.Exit != nil:
				return "recovered"
			}
			isReady = e.Ready
		}
		s.wait(ctx, observeInterval)
	}
	switch {
	case ctx.Err() != nil:
		return "not known: the supervisor has ended"
	case isReady:
		return fmt.Sprintf("not known: it runs, and has done no step, saved nothing and not been called healthy for %v", s.VerifyWithin)
	}
	return fmt.Sprintf("failed: it is not ready after %v", s.VerifyWithin)
}

// quarantine stops the agent and records that it must not run.
func (s *supervisor) quarantine(ctx context.Context, kind Failure, d agent.Decision) error {
	d.Action = Stop.String()
	stopErr := s.Subject.Act(ctx, Stop, d)
	if d.Outcome = "will not be started"; stopErr != nil {
		d.Outcome += "; it could not be ended: " + stopErr.Error()
	}
	if kind == Forbidden { // already quarantined, so there is nothing to record
		if kept, err := agent.ReadRecord(ctx, s.Client, s.Agent); err == nil && kept.Quarantined {
			return &agent.QuarantinedError{Agent: s.Agent, Record: kept, Namespace: s.Client.Namespace()}
		}
	}
	reason := d.Failure + ": " + strings.Join(d.Evidence, "; ")
	r, err := s.report(ctx, d, reason)
	for transient.Is(err) && ctx.Err() == nil { // keep retrying, because a quarantine is enforced only once it is recorded
		async.Sleep(ctx, s.Pause)
		r, err = s.record(ctx, d, reason)
	}
	for transient.Outage(stopErr) && ctx.Err() == nil { // keep trying to stop the agent, because the platform could restart it after the outage
		async.Sleep(ctx, s.Pause)
		stopErr = s.Subject.Act(ctx, Stop, d)
	}
	return &agent.QuarantinedError{Agent: s.Agent, Record: r, Namespace: s.Client.Namespace()}
}

// report logs and stores a decision, and returns the record. A non-empty reason quarantines the
// agent. A failure to store the decision does not block recovery.
func (s *supervisor) report(ctx context.Context, d agent.Decision, reason string) (agent.Record, error) {
	s.Logger.Info("recovery", "agent", s.Agent, "failure", d.Failure, "evidence", d.Evidence, "action", d.Action, "attempt", d.Attempt, "outcome", d.Outcome)
	if s.OnDecision != nil {
		s.OnDecision(d)
	}
	r, err := s.record(ctx, d, reason)
	if err != nil {
		s.Logger.Warn("recovery: failed to record the decision", "agent", s.Agent, "error", err)
	}
	return r, err
}

func (s *supervisor) record(ctx context.Context, d agent.Decision, reason string) (agent.Record, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordTimeout)
	defer cancel()
	return agent.WriteRecord(ctx, s.Client, s.Agent, agent.Record{Quarantined: reason != "", Reason: reason, Last: d})
}

// streak counts the consecutive recovery attempts for an agent.
type streak struct {
	// attempts counts the attempts that lead toward a quarantine. outages counts the restarts that
	// an external outage caused. blocked counts the actions that an external outage prevented from
	// starting.
	attempts, outages, blocked int
	// lastEnded is when the last attempt ended.
	lastEnded time.Time
}

// begin counts a new recovery attempt, and returns its number. Attempts after outages are numbered
// separately from the others. Both counts restart after stableFor has passed without an attempt.
func (s *streak) begin(kind Failure, now time.Time, stableFor time.Duration) int {
	if now.Sub(s.lastEnded) >= stableFor {
		s.attempts, s.outages = 0, 0
	}
	if kind == Outage {
		s.outages++
		return s.outages
	}
	s.outages = 0
	s.attempts++
	return s.attempts
}

// undoAttempt removes the last recovery attempt from the count, because the attempt was unnecessary
// or could not start.
func (s *streak) undoAttempt() {
	if s.outages > 0 {
		s.outages--
		return
	}
	s.attempts--
}

// pause returns the delay before a recovery attempt. The first attempt has no delay, and the delay
// doubles with each further attempt, up to maxPause.
func (s *streak) pause(attempt int, first, maxPause time.Duration) time.Duration {
	if attempt += s.blocked; attempt < 2 {
		return 0
	}
	return min(first<<min(attempt-2, 20), maxPause)
}
