// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/client/internal/transient"
	"github.com/hawserdb/hawser/internal/async"
)

// recover makes one attempt to remedy a failure. It returns an error only if the agent is
// quarantined.
func (s *supervisor) recover(ctx context.Context, kind Failure, evidence []string) error {
	began := time.Now()
	attempt := s.streak.begin(kind, began, s.StableFor)
	defer func() { s.streak.rested = time.Now() }()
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
		if kind, d.Evidence, over = s.again(ctx); kind == None {
			d.Action, d.Outcome = "none", over
			s.streak.takeBack()
			_, _ = s.tell(ctx, d, "")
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

// recheck returns the current failure, or the reason to take no action. A failure seen before a
// pause may have ended, and any progress saves a stuck agent from being stopped.
func (s *supervisor) again(ctx context.Context) (kind Failure, evidence []string, over string) {
	s.pulse.look(ctx)
	kind, evidence, _, err := s.observe(ctx)
	if err != nil {
		return None, nil, "it cannot be observed: " + err.Error()
	}
	return kind, evidence, "nothing is wrong any more"
}

// isForbidden reports whether the agent is quarantined. It returns false if the store does not
// respond. The agent's program then finds out itself, because it cannot start without the store.
func (s *supervisor) isForbidden(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, recordTime)
	defer cancel()
	r, err := agent.ReadRecord(ctx, s.Client, s.Agent)
	return err == nil && r.Quarantined
}

// act performs an action and waits for its outcome. An action that cannot start because of an
// external outage does not count as an attempt.
func (s *supervisor) act(ctx context.Context, action Action, d agent.Decision) {
	d.Action = action.String()
	before := s.life
	err := s.Subject.Act(ctx, action, d)
	_, _ = s.tell(ctx, d, "")
	switch {
	case err == nil:
		s.streak.hindered = 0
		d.Outcome = s.verify(ctx, before)
	case transient.Outage(err):
		s.streak.takeBack()
		s.streak.hindered++
		d.Outcome = "not begun: " + err.Error()
	default:
		d.Outcome = "failed: " + err.Error()
	}
	d.Took = time.Since(d.At)
	_, _ = s.tell(ctx, d, "")
}

// incarnation identifies one run of a process. Evidence about one incarnation does not apply to the
// next.
type life struct {
	instance string
	restarts int
}

func lifeOf(e Evidence) life { return life{e.Instance, e.Restarts} }

// verify waits until the agent is healthy, and describes the outcome.
func (s *supervisor) verify(ctx context.Context, before life) string {
	until := time.Now().Add(s.VerifyWithin)
	isReady := false
	for time.Now().Before(until) && ctx.Err() == nil {
		e, err := s.see(ctx)
		if err == nil && (e.Instance == "" || lifeOf(e) != before) {
			kind, _ := Classify(e, s.Limits)
			switch {
			case kind != None: // the next decision records the evidence
				return "failed: " + kind.String()
			case e.Well || e.Exit != nil:
				return "recovered"
			}
			isReady = e.Ready
		}
		s.wait(ctx, observeEvery)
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
	if d.Outcome = "nobody is to run it"; stopErr != nil {
		d.Outcome += "; it could not be ended: " + stopErr.Error()
	}
	if kind == Forbidden { // already quarantined, so there is nothing to record
		if kept, err := agent.ReadRecord(ctx, s.Client, s.Agent); err == nil && kept.Quarantined {
			return &agent.QuarantinedError{Agent: s.Agent, Record: kept}
		}
	}
	reason := d.Failure + ": " + strings.Join(d.Evidence, "; ")
	r, err := s.tell(ctx, d, reason)
	for transient.Is(err) && ctx.Err() == nil { // an unrecorded quarantine is not enforced and cannot be lifted
		async.Sleep(ctx, s.Pause)
		r, err = s.record(ctx, d, reason)
	}
	for transient.Outage(stopErr) && ctx.Err() == nil { // the platform is unavailable, and might restart the agent later
		async.Sleep(ctx, s.Pause)
		stopErr = s.Subject.Act(ctx, Stop, d)
	}
	return &agent.QuarantinedError{Agent: s.Agent, Record: r}
}

// report logs and stores a decision, and returns the record. A non-empty reason quarantines the
// agent. A failure to store the decision does not block recovery.
func (s *supervisor) tell(ctx context.Context, d agent.Decision, reason string) (agent.Record, error) {
	s.Logger.Info("recovery", "agent", s.Agent, "failure", d.Failure, "evidence", d.Evidence, "action", d.Action, "attempt", d.Attempt, "outcome", d.Outcome)
	if s.OnDecision != nil {
		s.OnDecision(d)
	}
	r, err := s.record(ctx, d, reason)
	if err != nil {
		s.Logger.Warn("recovery: the decision is not recorded", "agent", s.Agent, "error", err)
	}
	return r, err
}

func (s *supervisor) record(ctx context.Context, d agent.Decision, reason string) (agent.Record, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordTime)
	defer cancel()
	return agent.WriteRecord(ctx, s.Client, s.Agent, agent.Record{Quarantined: reason != "", Reason: reason, Last: d})
}
