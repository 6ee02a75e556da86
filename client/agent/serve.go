// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/internal/link"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/config"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// Service configures [Serve].
type Service[S any] struct {
	// Prefix selects the agents, in whole segments of their names. Required.
	Prefix string
	// Concurrency is the max number of agents that this call runs at once. If zero, it is 100.
	// Up to 500 more steps, or Concurrency more if that is higher, may wait in [Turn.Ask] or for a full inbox.
	// With Config.Participant, as many further agents may vote at once.
	Concurrency int
	// Config applies to every agent. Name, Every and Anomalies must be unset. Once,
	// Interval, Priority, IsTransient and WaitForResolution have no effect. OnEvent and Report are
	// called concurrently for different agents.
	Config Config[S]
	// OnError is called when an agent fails and will be retried. It may be called concurrently, and
	// must not block. Config.Logger logs the same failures.
	OnError func(name string, err error)
}

const (
	defaultConcurrency = 100
	// claimWait is the max time for which one claim call waits.
	claimWait = 20 * time.Second
)

// Serve runs the agents under a prefix on demand, until ctx ends. When an agent has a message or
// reaches its wake time, Serve claims the agent, runs and saves its steps, and releases it. An idle
// agent needs no goroutine, claim or connection. Any number of processes can serve one prefix.
//
// A step either handles the wake time ([Turn.Woke]) or takes a message ([Turn.Message]), in the
// order of the cluster's clock. It sets the next wake time with [Turn.SleepUntil] or
// [Turn.SleepFor]. After a step returns [Done], the agent never runs again. A message with
// [client.CreateRecipient] creates an agent, which starts from Config.New.
// Every save keeps the agent's queue and limit labels, such as hawser.LabelLimit.
//
// If a step fails, panics or hangs (see Config.StepLimit), its changes are discarded. The cluster
// retries the agent within 1 s, with a randomized backoff of up to a minute. Repeated crashes add the same
// delays. A step that leaves all messages unread is saved, and the next step is delayed likewise.
//
// A save that sends to a full inbox waits, and keeps its claim and result. It does not count against
// Concurrency, unless too many saves wait, or it is a [Turn.Save] for a recipient outside of Prefix. The
// step is given up if the save keeps a slot or a limit for too long, or delays a transaction for a few
// seconds. The agent then gets no step until that inbox has room. That is no failure, but the step is
// repeated. Its effects are not. A save with [client.EffectDone] or [client.EffectFailed] is never given up.
//
// The client caches the decoded parts of large JSON states between claims; see client.Config.MaxCachedBytes.
// Each claim still gets the state that decoding its newest version would return.
//
// With Config.Participant, Serve also votes for the agents that are idle. A vote ignores the
// agent's wake time, limit and backoff, changes none of them, and causes no step.
//
// When ctx ends, running steps get Config.Grace to finish, and Serve returns nil. Votes continue until the
// last step has ended, and their running callbacks then get Config.Grace too. Serve returns an
// error if the configuration is invalid, or if the cluster permanently refuses to grant claims. While
// the cluster is unavailable, Serve logs a warning and retries.
func Serve[S any](ctx context.Context, c *client.Client, s Service[S], step Step[S]) error {
	if err := s.withDefaults(step); err != nil {
		return err
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	if s.Config.Participant.Prepare == nil {
		return s.serveTopic(ctx, c, "", step, stop)
	}
	s.Config.Participant = s.Config.Participant.recovering(s.Config.Logger)
	// Votes continue until the last step has ended, because that step may wait for one.
	voting, stopVoting := context.WithCancel(context.WithoutCancel(ctx))
	voted := make(chan error, 1)
	go func() { voted <- s.vote(voting, c, step, stop) }()
	err := s.serveTopic(ctx, c, "", step, stop)
	stopVoting()
	return cmp.Or(err, <-voted)
}

// serveTopic runs the agents of one topic in slots of their own. After its last claim, it calls stop and
// waits for the agents.
func (s *Service[S]) serveTopic(ctx context.Context, c *client.Client, topic string, step Step[S], stop func()) error {
	var agents sync.WaitGroup
	defer agents.Wait()
	defer stop()
	slots := newSlots(s.Concurrency)
	records := new(attemptRecords)
	recipients := newRecipients(s.Prefix, s.Config.Logger)
	for {
		free := slots.awaitFree(ctx)
		if free == 0 {
			return nil
		}
		claims, err := s.claim(ctx, c, topic, min(free, hawser.MaxDueClaims))
		if err != nil {
			return err
		}
		for _, due := range claims {
			a := newActivation(c, due, slots, recipients)
			release := slots.take(a)
			agents.Go(func() {
				defer release()
				s.activate(ctx, c, a, step, records)
			})
		}
	}
}

func (s *Service[S]) withDefaults(step Step[S]) error {
	cfg := &s.Config
	switch {
	case s.Prefix == "" || step == nil || s.Concurrency < 0:
		return hawser.Errorf(hawser.CodeInvalid, "serve", s.Prefix, "Prefix and a step function are required, and Concurrency must not be negative")
	case cfg.Name != "" || cfg.Every > 1 || cfg.Anomalies != nil:
		return hawser.Errorf(hawser.CodeInvalid, "serve", s.Prefix, "Serve does not support Name, Every and Anomalies in Config; use Run or RunPool")
	}
	s.Concurrency = cmp.Or(s.Concurrency, defaultConcurrency)
	// Turn off retries in this process. The cluster schedules all retries, so that a failing agent
	// does not count against Concurrency while it waits.
	cfg.Name, cfg.Once, cfg.WaitForResolution, cfg.IsTransient = s.Prefix, true, false, func(error) bool { return false }
	return cfg.withDefaults()
}

// claim waits for up to n due agents, and retries after transient errors. It may return no claims.
func (s *Service[S]) claim(ctx context.Context, c *client.Client, topic string, n int) ([]client.DueClaim, error) {
	req := client.DueRequest{Prefix: s.Prefix, Serve: true, Topics: []client.Topic{{Name: topic}}, Max: n, TTL: s.Config.TTL, Wait: claimWait}
	var replaced replacement
	var logged string
	for pause := firstPause; ctx.Err() == nil; pause = min(2*pause, maxPause) {
		claims, err := link.Of(c).ClaimServed(ctx, c, req, grantedMessages)
		switch {
		case err == nil:
			return claims, nil
		case ctx.Err() != nil:
		case isPermanent(err):
			return nil, err
		case replaced.isFinal(err):
			return nil, fmt.Errorf("serve %q: %s: %w", s.Prefix, replacedText, err)
		case err.Error() != logged:
			logged = err.Error()
			s.Config.Logger.WarnContext(ctx, "serve: cannot claim agents; retrying", "prefix", s.Prefix, "error", err)
		}
		async.Sleep(ctx, pause/2+rand.N(pause))
	}
	return nil, nil
}

// activate runs the steps or the votes of a due agent, and releases the agent.
func (s *Service[S]) activate(ctx context.Context, c *client.Client, a *activation, step Step[S], records *attemptRecords) {
	due, cfg := a.DueClaim, s.Config
	if due.Topic == hawser.TopicVotes && !a.isForVotes() { // the agent's own label names that topic
		releaseFor(ctx, due.Claim, maxRetry)
		return
	}
	if due.Reason == hawser.DueExpired && due.Failures > 1 { // the agent's claims have expired repeatedly, so its step may be crashing processes; postpone it, so that other agents run first
		releaseFor(ctx, due.Claim, failureDelay(nil, due.Failures-2))
		return
	}
	cfg.Name = due.Agent().ID().Name
	// A hung step may never return. The claim is therefore ended by whichever comes first: the
	// goroutine that detects the hang, or this goroutine when the run returns.
	var once sync.Once
	a.end = func(err error) { once.Do(func() { s.end(ctx, a, err) }) }
	a.end(run(ctx, &runner[S]{
		cfg: &cfg, client: c, step: servedStep(a, step), claim: due.Claim, served: a, parts: newKeptState(c, cfg.Name), records: records,
	}))
}

// end releases an agent whose steps ended with err. It first postpones an agent that would otherwise be
// retried at once.
func (s *Service[S]) end(ctx context.Context, a *activation, err error) {
	if a.isForVotes() {
		s.endVotes(ctx, a, err)
		return
	}
	if refusal := a.givenUpFor.Load(); refusal != nil {
		releaseForInbox(ctx, a, refusal)
		return
	}
	var delay time.Duration
	if err != nil {
		delay = failureDelay(err, a.Failures+max(int(a.retries.Load())-1, 0)) // both counts include the attempt that saved last
		if _, isStep := errors.AsType[*StepError](err); !isStep && !isPermanent(err) {
			delay = withJitter(firstRetry) // an outage of the cluster is not the agent's fault
		}
		s.reportFailure(ctx, a, delay, err)
		reportStepError(ctx, a.Claim, err)
	} else if a.isIgnoring {
		delay = a.unreadDelay()
	}
	releaseFor(ctx, a.Claim, delay)
}

// releaseForInbox releases an agent whose save has given up its result. The agent then waits in the node.
func releaseForInbox(ctx context.Context, a *activation, refusal *wire.FullInboxError) {
	defer releaseClaim(ctx, a.Claim)
	postponing, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
	defer cancel()
	_ = link.Of(a.client).PostponeForInbox(postponing, a.Claim, refusal) // if this fails, the agent is retried earlier
}

func (s *Service[S]) reportFailure(ctx context.Context, a *activation, delay time.Duration, err error) {
	name := a.Agent().ID().Name
	logger := s.Config.Logger.With("agent", name)
	if _, isQuarantined := errors.AsType[*QuarantinedError](err); !isQuarantined { // the node sets the delay of a quarantine
		logger = logger.With("retry_in", delay)
	}
	logger.WarnContext(ctx, "serve: agent failed", "error", config.RedactError(err.Error()))
	if s.OnError != nil {
		s.OnError(name, err)
	}
}

// releaseFor releases a claim. If delay is positive, the agent is due after that delay.
func releaseFor(ctx context.Context, claim *client.Claim, delay time.Duration) {
	defer releaseClaim(ctx, claim)
	if delay > 0 {
		postponing, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
		defer cancel()
		_ = claim.Postpone(postponing, delay) // if this fails, the agent is retried earlier
	}
}
