// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/async"
)

// Config configures a supervisor.
type Config struct {
	// Agent is the name of the agent, and Client is connected to the cluster that stores its
	// records. Both are required.
	Agent  string
	Client *client.Client
	// Subject runs the agent. Required.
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
	// VerifyWithin is the time within which the agent must be well after an action (see
	// [Evidence]). If zero, it is 30 s.
	VerifyWithin time.Duration
	// OnDecision is called for each decision, and again with its outcome. It must not block.
	OnDecision func(agent.Decision)
	// Logger logs the same decisions. If nil, slog.Default() is used.
	Logger *slog.Logger
}

const (
	// observeInterval is the polling interval for a subject that sends no signal. observeRetryDelay
	// is the pause after a failed observation, and warnInterval is the minimum time between
	// warnings about it.
	observeEvery, blindPause, complainEvery = 100 * time.Millisecond, time.Second, time.Minute
	// recordTimeout limits the time for writing a record.
	recordTime = 2 * time.Second
)

func (c *Config) withDefaults() error {
	if c.Agent == "" || c.Client == nil || c.Subject == nil {
		return &hawser.Error{Code: hawser.CodeInvalid, Op: "supervise", Key: c.Agent, Msg: "it needs an agent, a client and a subject"}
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
// an *agent.QuarantinedError when the agent is quarantined. It does not stop the subject when ctx
// ends.
func Supervise(ctx context.Context, cfg Config) error {
	if err := cfg.withDefaults(); err != nil {
		return err
	}
	s := &supervisor{Config: cfg, pulse: &pulse{agent: cfg.Client.Agent(cfg.Agent)}}
	_, s.pulse.isReplica = cfg.Subject.(*Kubernetes)
	if f, ok := cfg.Subject.(Follower); ok {
		defer f.Follow(ctx)()
	}
	defer s.pulse.start(ctx)()
	for ctx.Err() == nil {
		kind, evidence, done, err := s.observe(ctx)
		switch {
		case err != nil:
			if s.mayComplain() {
				s.Logger.Warn("recovery: the agent cannot be observed", "agent", s.Agent, "error", err)
			}
			async.Sleep(ctx, blindPause)
			continue
		case done && s.isStartedAgain(ctx): // keep supervising
		case done, kind == Stuck && s.pulse.isOver():
			return s.finish(ctx)
		case kind != None:
			if err := s.recover(ctx, kind, evidence); err != nil {
				return err
			}
			continue
		}
		s.wait(ctx, observeEvery)
	}
	return nil
}

// mayWarn reports whether warnInterval has passed since the last warning.
func (s *supervisor) mayComplain() bool {
	if time.Since(s.complained) < complainEvery {
		return false
	}
	s.complained = time.Now()
	return true
}

// isStartedAgain reports whether an agent that exited successfully was only asked to stop, so that
// its subject will restart it. An agent that reports its health uses agent.Run, which marks the
// last version of a finished agent.
func (s *supervisor) isStartedAgain(ctx context.Context) bool {
	if _, ok := s.Subject.(Finisher); !ok || !s.pulse.hasReported() {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, recordTime)
	defer cancel()
	v, err := s.Client.Agent(s.Agent).ShowVersion(ctx, 0)
	return err != nil || !client.Finished(v)
}

// finish notifies the subject that the agent has finished, and retries until that succeeds.
func (s *supervisor) finish(ctx context.Context) error {
	f, ok := s.Subject.(Finisher)
	if !ok {
		return nil
	}
	for ctx.Err() == nil {
		err := f.Finish(ctx)
		if err == nil {
			break
		}
		if s.mayComplain() {
			s.Logger.Warn("recovery: the agent is done, and may be started again", "agent", s.Agent, "error", err)
		}
		async.Sleep(ctx, s.Pause)
	}
	return nil
}

type supervisor struct {
	Config

	pulse *pulse
	// incarnation is the subject of the newest evidence.
	life life
	// warned is the time of the last warning about an unresponsive subject.
	complained time.Time
	streak     streak
}

// observe returns the current failure and its evidence.
func (s *supervisor) observe(ctx context.Context) (kind Failure, evidence []string, done bool, err error) {
	e, err := s.see(ctx)
	if err != nil {
		return None, nil, false, err
	}
	s.life = lifeOf(e)
	kind, evidence = Classify(e, s.Limits)
	return kind, evidence, kind == None && e.Exit != nil, nil
}

// gatherEvidence combines the evidence of the subject and of the store.
func (s *supervisor) see(ctx context.Context) (Evidence, error) {
	e, err := s.Subject.Observe(ctx)
	if err == nil {
		s.pulse.complete(&e)
	}
	return e, err
}

// wait blocks until the subject signals a change, for at most d.
func (s *supervisor) wait(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-s.Subject.Changed():
	case <-ctx.Done():
	}
}
