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

// Config says what to supervise, and how.
type Config struct {
	// Agent is the name of the agent, Client where its records are kept. Required.
	Agent  string
	Client *client.Client
	// Subject runs it. Required.
	Subject Subject
	Limits  Limits
	// Choose returns the action for a kind of failure; nil is [For].
	Choose func(Failure) Action
	// Attempts in a row are followed by quarantine; 0 is 5. An agent that has been well
	// for StableFor since the last one begins anew; 0 is 10 minutes.
	Attempts  int
	StableFor time.Duration
	// Pause is what passes before the second attempt, twice as long each time up to
	// MaxPause; 0 is 1 s and 1 minute. The first one is made at once.
	Pause, MaxPause time.Duration
	// VerifyWithin is how soon it must be well after an action (see [Evidence]); 0 is 30 s.
	VerifyWithin time.Duration
	// OnDecision is told of each decision, and again of its outcome; it must not block.
	OnDecision func(agent.Decision)
	// Logger takes the same; nil is slog.Default().
	Logger *slog.Logger
}

const (
	// observeEvery is how often a subject is observed that signals nothing, blindPause what
	// passes after an attempt that has failed, and complainEvery how often that is logged.
	observeEvery, blindPause, complainEvery = 100 * time.Millisecond, time.Second, time.Minute
	// recordTime bounds the writing of a record.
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

// Supervise looks after an agent until it is done or ctx ends, and returns nil then;
// or until it is in quarantine: then it returns an *agent.QuarantinedError. The
// subject is not ended with ctx.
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
		case done && s.isStartedAgain(ctx): // and looked after as before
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

// mayComplain reports whether a minute has passed since the last complaint.
func (s *supervisor) mayComplain() bool {
	if time.Since(s.complained) < complainEvery {
		return false
	}
	s.complained = time.Now()
	return true
}

// isStartedAgain reports whether an agent that has ended well was only told to end, and is
// started again by its subject. An agent that reports how it does is run by agent.Run, which
// marks the last version of one that is done.
func (s *supervisor) isStartedAgain(ctx context.Context) bool {
	if _, ok := s.Subject.(Finisher); !ok || !s.pulse.hasReported() {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, recordTime)
	defer cancel()
	v, err := s.Client.Agent(s.Agent).ShowVersion(ctx, 0)
	return err != nil || !client.Finished(v)
}

// finish tells the subject that the agent is done, until it has heard.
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
	// life is that of which the newest evidence is.
	life life
	// complained is when it was logged last that somebody does not answer.
	complained time.Time
	streak     streak
}

// observe returns what is wrong, and from what that is seen.
func (s *supervisor) observe(ctx context.Context) (kind Failure, evidence []string, done bool, err error) {
	e, err := s.see(ctx)
	if err != nil {
		return None, nil, false, err
	}
	s.life = lifeOf(e)
	kind, evidence = Classify(e, s.Limits)
	return kind, evidence, kind == None && e.Exit != nil, nil
}

// see returns what the subject knows, and the store.
func (s *supervisor) see(ctx context.Context) (Evidence, error) {
	e, err := s.Subject.Observe(ctx)
	if err == nil {
		s.pulse.complete(&e)
	}
	return e, err
}

// wait waits for a change, for so long at most.
func (s *supervisor) wait(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-s.Subject.Changed():
	case <-ctx.Done():
	}
}
