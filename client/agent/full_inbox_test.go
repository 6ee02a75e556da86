// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// inboxCapacity is the number of messages that fill an inbox.
const inboxCapacity = 10_000

// fillInbox creates an agent whose inbox is full of empty messages.
func fillInbox(t *testing.T, c *client.Client, name string) {
	t.Helper()
	filler := c.Agent("filler/" + name)
	for left := inboxCapacity; left > 0; left -= hawser.MaxEmitted {
		var messages []client.SaveOption
		for range min(left, hawser.MaxEmitted) {
			messages = append(messages, client.Emit(name, nil, client.CreateRecipient()))
		}
		if _, err := filler.Save(t.Context(), nil, messages...); err != nil {
			t.Fatal(err)
		}
	}
}

// collector counts the messages with a payload that an agent has consumed.
type collector struct {
	mu    sync.Mutex
	heard []string
}

// step takes messages until it has as many as one save can consume, or one with a payload.
func (c *collector) step(ctx context.Context, turn *agent.Turn[tally]) error {
	for range hawser.MaxConsumed {
		m, err := turn.Message(ctx)
		if err != nil {
			return err
		}
		if len(m.Payload) > 0 {
			c.mu.Lock()
			c.heard = append(c.heard, string(m.Payload))
			c.mu.Unlock()
			return nil
		}
	}
	return nil
}

func (c *collector) count() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.heard)
}

// Claim: a served step is not repeated while a consumer under Run stays full for a minute.
func TestServe_WaitsForAConsumerUnderRun(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		const senders = 12
		c := simtest.StartCluster(t, 1, simtest.InMemory).Client()
		fillInbox(t, c, "consumer")
		for i := range senders {
			post(t, c, fmt.Sprint("chat/", i), "go")
		}
		var steps atomic.Int64
		service := agent.Service[tally]{Concurrency: 4, OnError: func(name string, err error) { t.Errorf("%s has failed: %v", name, err) }}
		serve(t, c, service, func(ctx context.Context, turn *agent.Turn[tally]) error {
			steps.Add(1)
			turn.Send("consumer", []byte("finding"))
			return hear(ctx, turn)
		})
		time.Sleep(time.Minute)
		var consumer collector
		cfg, _ := config("consumer")
		start(t, c, cfg, consumer.step)
		eventually(t, "all findings arrive", func() bool { return consumer.count() >= senders })
		time.Sleep(10 * time.Second)
		if n := steps.Load(); n != senders {
			t.Errorf("%d steps have run, want %d", n, senders)
		}
		if n := consumer.count(); n != senders {
			t.Errorf("%d findings have arrived, want %d", n, senders)
		}
	})
}

// hubFleet is a worker with two slots, whose agents each send one finding to a hub with a full inbox.
type hubFleet struct {
	t      *testing.T
	client *client.Client
	hub    string
	// savesMidStep makes the senders call Turn.Save.
	savesMidStep bool
	// savesOutcome makes the senders save their effects' outcomes together with their findings.
	savesOutcome bool
	participant  agent.Participant[tally]
	// afterCollecting continues the hub's step. last is the finding that the step has taken, or "".
	afterCollecting func(ctx context.Context, turn *agent.Turn[tally], last string) error
	// isAnswered is set once the agent "chat/asker" has the answer of the agent "oracle".
	isAnswered atomic.Bool

	collector      collector
	warnings       lineCounter
	steps, charges atomic.Int64
	// saves counts the calls of Save.
	saves atomic.Int64
	// stalls counts the events Stalled.
	stalls atomic.Int64
}

// waitingSaves is the number of saves that may wait without a slot.
const waitingSaves = 500

// maxSlotWait is the time after which a save without such a place gives up.
const maxSlotWait = 3 * time.Second

// startHubFleet makes the senders due before the hub.
func startHubFleet(t *testing.T, hub string, senders int) *hubFleet {
	t.Helper()
	f := &hubFleet{t: t, hub: hub}
	var err error
	f.client, err = simtest.Client(client.Config{Endpoints: []string{simtest.StartCluster(t, 1, simtest.InMemory).Endpoint(0)}, OnCall: f.count})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.client.Close() })
	var posting sync.WaitGroup
	for i := range senders {
		posting.Go(func() {
			if _, err := f.client.Send(t.Context(), fmt.Sprint("chat/", i), []byte("go"), client.CreateRecipient()); err != nil {
				t.Error(err)
			}
		})
	}
	posting.Wait()
	time.Sleep(time.Second)
	fillInbox(t, f.client, hub)
	return f
}

func (f *hubFleet) count(call client.Call) {
	if call.Op == "save" {
		f.saves.Add(1)
	}
}

func (f *hubFleet) countStall(e agent.Event) {
	if e.Kind == agent.Stalled {
		f.stalls.Add(1)
	}
}

func (f *hubFleet) serve() (stop func()) {
	service := agent.Service[tally]{
		Prefix: "chat", Concurrency: 2,
		Config:  agent.Config[tally]{TTL: 10 * time.Minute, StepLimit: 2 * time.Second, Logger: f.warnings.logger(), OnEvent: f.countStall, Participant: f.participant},
		OnError: func(name string, err error) { f.t.Errorf("%s has failed: %v", name, err) },
	}
	ctx, cancel := context.WithCancel(f.t.Context())
	var worker sync.WaitGroup
	worker.Go(func() {
		if err := agent.Serve(ctx, f.client, service, f.step); err != nil {
			f.t.Error(err)
		}
	})
	stop = func() {
		cancel()
		worker.Wait()
	}
	f.t.Cleanup(stop)
	return stop
}

func (f *hubFleet) step(ctx context.Context, turn *agent.Turn[tally]) error {
	name := turn.Claim().Agent().ID().Name
	if name == f.hub {
		return f.collect(ctx, turn)
	}
	m, err := turn.Message(ctx)
	if err != nil {
		return err
	}
	if m.Sender() == f.hub {
		turn.Answer(m, nil)
		return nil
	}
	f.steps.Add(1)
	if name == "chat/asker" {
		_, err := turn.Ask(ctx, "oracle", []byte("may I?"))
		f.isAnswered.Store(err == nil)
		return err
	}
	if f.savesOutcome {
		return f.chargeAndSend(ctx, turn)
	}
	_, err = turn.Effect(ctx, "charge", hawser.OnUnknownAsk, func(context.Context, string) ([]byte, error) {
		f.charges.Add(1)
		return []byte("paid"), nil
	})
	if err != nil {
		return err
	}
	turn.Send(f.hub, []byte(name))
	if !f.savesMidStep {
		return nil
	}
	if _, err := turn.Save(ctx); err != nil {
		return err
	}
	time.Sleep(time.Second) // the worker checks for a hang meanwhile
	return nil
}

func (f *hubFleet) collect(ctx context.Context, turn *agent.Turn[tally]) error {
	before := f.collector.count()
	if err := f.collector.step(ctx, turn); err != nil || f.afterCollecting == nil {
		return err
	}
	if f.collector.count() == before {
		return f.afterCollecting(ctx, turn, "")
	}
	return f.afterCollecting(ctx, turn, f.collector.heard[before])
}

// chargeAndSend relies on the save to record the effect's outcome and send the finding atomically.
func (f *hubFleet) chargeAndSend(ctx context.Context, turn *agent.Turn[tally]) error {
	_, mayRun, err := turn.Claim().BeginEffect(ctx, "charge", hawser.OnUnknownAsk)
	if err != nil || !mayRun {
		return err
	}
	f.charges.Add(1)
	turn.With(client.EffectDone("charge", nil))
	turn.Send(f.hub, []byte(turn.Claim().Agent().ID().Name))
	return nil
}

// expectFindings waits until each sender's finding has arrived, and checks that nothing happened twice.
func (f *hubFleet) expectFindings(senders int) {
	f.t.Helper()
	for began := time.Now(); f.collector.count() < senders; time.Sleep(time.Second) {
		if time.Since(began) > 5*time.Minute {
			f.t.Fatalf("%d of %d findings have arrived", f.collector.count(), senders)
		}
	}
	time.Sleep(10 * time.Second)
	heard := slices.Compact(slices.Sorted(slices.Values(f.collector.heard)))
	if len(heard) != senders || f.collector.count() != senders {
		f.t.Errorf("%d findings of %d senders have arrived, want %d", f.collector.count(), len(heard), senders)
	}
	if n := int(f.charges.Load()); n != senders {
		f.t.Errorf("%d effects have run, want %d", n, senders)
	}
}

// label gives an agent a first state with labels.
func (f *hubFleet) label(name string, labels client.SaveOption) {
	a := f.client.Agent(name)
	if _, err := a.Restore(f.t.Context()); err != nil {
		f.t.Fatal(err)
	}
	if _, err := client.SaveJSON(f.t.Context(), a, tally{}, labels); err != nil {
		f.t.Fatal(err)
	}
}

// holdHub keeps the worker from claiming the hub until release is called.
func (f *hubFleet) holdHub() (release func()) {
	claim, err := f.client.Agent(f.hub).Claim(f.t.Context(), client.TTL(10*time.Minute))
	if err != nil {
		f.t.Fatal(err)
	}
	return func() {
		if err := claim.Release(f.t.Context()); err != nil {
			f.t.Error(err)
		}
	}
}

// Claim: senders cannot keep a served hub from its slot. No step is repeated while the hub is down, none fails or
// repeats an effect, and the worker logs one warning.
func TestServe_SendersLetTheirHubRun(t *testing.T) {
	testutil.Medium(t)
	for _, savesMidStep := range []bool{false, true} {
		t.Run(fmt.Sprint("mid-step=", savesMidStep), func(t *testing.T) {
			simtest.Run(t, func(t *testing.T) {
				const senders, heldFor = waitingSaves + 4, 8
				f := startHubFleet(t, "chat/hub", senders)
				f.savesMidStep = savesMidStep
				release := f.holdHub()
				f.serve()
				eventually(t, "all senders run", func() bool { return f.charges.Load() == senders })
				before := f.saves.Load()
				time.Sleep(heldFor * time.Second)
				if rate := (f.saves.Load() - before) / heldFor; rate > 175 {
					t.Errorf("%d saves are refused per second, want about 125", rate)
				}
				if repeated := f.steps.Load() - senders; repeated != 0 {
					t.Errorf("%d steps were repeated while the hub was down", repeated)
				}
				if n := f.warnings.count.Load(); n != 1 {
					t.Errorf("%d lines are logged, want 1", n)
				}
				if n := f.stalls.Load(); n < senders {
					t.Errorf("OnEvent got %d stalls, want one for each of %d senders", n, senders)
				}
				release()
				f.expectFindings(senders)
			})
		})
	}
}

// Claim: senders free a limit that their hub waits for. They repeat no step while the hub could not use it.
func TestServe_SendersFreeTheLimitOfTheirHub(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		const senders, concurrency = 6, 2
		f := startHubFleet(t, "chat/hub", senders)
		limit := client.Labels(map[string]string{hawser.LabelLimit: "model", hawser.LabelConcurrency: fmt.Sprint(concurrency)})
		for i := range senders {
			f.label(fmt.Sprint("chat/", i), limit)
		}
		f.label(f.hub, limit)
		claim, err := f.client.Agent(f.hub).Claim(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		f.serve()
		time.Sleep(time.Second)
		if err := claim.Postpone(t.Context(), time.Minute); err != nil {
			t.Fatal(err)
		}
		if err := claim.Release(t.Context()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(50 * time.Second)
		if n := f.steps.Load(); n != concurrency {
			t.Errorf("%d steps have run during the hub's backoff, want %d", n, concurrency)
		}
		f.expectFindings(senders)
	})
}

// Claim: a save in the middle of a step keeps its slot for a recipient outside the prefix, so that the rest of the
// step stays within the concurrency.
func TestServe_MidStepSaveKeepsItsSlot(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		const senders = 8
		f := startHubFleet(t, "reports", senders)
		f.savesMidStep = true
		f.serve()
		time.Sleep(12 * time.Second)
		if n := f.steps.Load(); n != 2 {
			t.Errorf("%d steps have begun in two slots", n)
		}
		cfg, _ := config(f.hub)
		start(t, f.client, cfg, f.collector.step)
		f.expectFindings(senders)
		if n := f.steps.Load(); n != senders {
			t.Errorf("%d steps have run, want %d", n, senders)
		}
	})
}

// Claim: a waiting save gives way to a transaction. Its agent then votes at once, and repeats its step only when
// the inbox has room.
func TestServe_WaitingSaveGivesWayToATransaction(t *testing.T) {
	testutil.Medium(t)
	for _, storesVotes := range []bool{false, true} {
		t.Run(fmt.Sprint("stored votes=", storesVotes), func(t *testing.T) {
			simtest.Run(t, func(t *testing.T) {
				const transactions = 3
				f := startHubFleet(t, "auditor", 1)
				f.participant.Prepare = addOne
				if storesVotes {
					f.participant.Rollback = func(context.Context, hawser.TxnID) error { return nil }
				}
				f.serve()
				time.Sleep(20 * time.Second)
				for i := range transactions {
					began := time.Now()
					commitAll(t, f.client, "chat/0")
					if took := time.Since(began); took > 3*time.Second || (i > 0 && took > time.Second) {
						t.Errorf("transaction %d has waited for %v", i, took)
					}
					time.Sleep(30 * time.Second)
				}
				if n := f.steps.Load(); n != 1 {
					t.Errorf("%d steps have run while the inbox was full, want 1", n)
				}
				cfg, _ := config(f.hub)
				start(t, f.client, cfg, f.collector.step)
				f.expectFindings(1)
				expectIdle(t, f.client, "chat/0", transactions)
			})
		})
	}
}

// Claim: a served hub makes progress if it asks the senders whose steps were given up, or sends to itself.
func TestServe_HubAsksSendersAndSendsToItself(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		const senders = waitingSaves + 4
		f := startHubFleet(t, "chat/hub", senders)
		var answers atomic.Int64
		f.afterCollecting = func(ctx context.Context, turn *agent.Turn[tally], last string) error {
			if last == "" {
				if turn.State.N < 3 {
					turn.State.N++
					turn.Send(f.hub, nil)
				}
				return nil
			}
			if last != fmt.Sprint("chat/", senders-1) && last != "chat/0" {
				return nil
			}
			_, err := turn.Ask(ctx, last, []byte("why?"))
			answers.Add(1)
			return err
		}
		release := f.holdHub()
		f.serve()
		time.Sleep(4 * maxSlotWait)
		release()
		f.expectFindings(senders)
		if n := answers.Load(); n != 2 {
			t.Errorf("the hub has asked %d times, want 2", n)
		}
	})
}

// Claim: a save that records an effect's outcome is not given up, so the outcome is never stored without it.
func TestServe_KeepsAnOutcomeWithItsSave(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		const senders = waitingSaves + 6
		f := startHubFleet(t, "chat/hub", senders)
		f.savesOutcome = true
		release := f.holdHub()
		f.serve()
		time.Sleep(2 * maxSlotWait)
		release()
		f.expectFindings(senders)
	})
}

// Claim: waiting saves take no place from a question.
func TestServe_AsksBesideWaitingSaves(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		const senders = waitingSaves
		f := startHubFleet(t, "chat/hub", senders)
		cfg, _ := config("oracle")
		start(t, f.client, cfg, func(ctx context.Context, turn *agent.Turn[tally]) error {
			question, err := turn.Message(ctx)
			if err != nil {
				return err
			}
			time.Sleep(time.Second)
			turn.Answer(question, nil)
			return nil
		})
		release := f.holdHub()
		f.serve()
		eventually(t, "all senders wait", func() bool { return f.stalls.Load() == senders })
		post(t, f.client, "chat/asker", "go")
		eventually(t, "the answer arrives", f.isAnswered.Load)
		release()
		f.expectFindings(senders)
	})
}

// Claim: no step is repeated for a recipient outside the prefix that soon has room, even beyond the allowance.
func TestServe_NeverPostponesForAnotherPrefix(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		const senders = waitingSaves + 4
		f := startHubFleet(t, "chatter", senders)
		f.serve()
		eventually(t, "all slots are taken", func() bool { return f.steps.Load() >= waitingSaves+2 })
		time.Sleep(5 * time.Second)
		cfg, _ := config(f.hub)
		start(t, f.client, cfg, f.collector.step)
		f.expectFindings(senders)
		if n := f.steps.Load(); n != senders {
			t.Errorf("%d steps have run, want %d", n, senders)
		}
	})
}

// Claim: a worker that stops while its saves wait reports no failure, and no effect runs again.
func TestServe_StopsWhileAnInboxIsFull(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		const senders = 5
		f := startHubFleet(t, "chat/hub", senders)
		release := f.holdHub()
		stop := f.serve()
		time.Sleep(10 * time.Second)
		if n := f.steps.Load(); n != senders {
			t.Errorf("%d steps have run in two slots, want %d", n, senders)
		}
		stop()
		release()
		f.serve()
		f.expectFindings(senders)
	})
}
