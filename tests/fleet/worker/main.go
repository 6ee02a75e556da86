// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Worker runs many mostly idle agents in one process, for the trial of fleets. See Worker in workers.py for
// its arguments and its protocol.
package main

import (
	"bufio"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"log"
	mathrand "math/rand/v2"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
)

const (
	prefix = "crew"
	// meanPause is the mean time between two steps of an agent.
	meanPause      = 45 * time.Second
	reportInterval = 250 * time.Millisecond
)

// state has the fields of loadgen.GenerateState, and the model's answers.
type state struct {
	Schema   string         `json:"schema,omitempty"`
	Agent    string         `json:"agent,omitempty"`
	Run      string         `json:"run,omitempty"`
	Step     int            `json:"step"`
	Scratch  map[string]any `json:"scratch,omitempty"`
	Messages []message      `json:"messages,omitempty"`
	Answers  []string       `json:"answers"`
}

type message struct {
	Role    string `json:"role"`
	ID      string `json:"id"`
	Content string `json:"content"`
}

// worker holds the state that all agents of the process share.
type worker struct {
	client *client.Client
	// outageBegun ends at the first outage, which makes every agent due.
	outageBegun context.Context //nolint:containedctx // is a signal
	isModelDown atomic.Bool
	// model is locked while the model holds back its answers.
	model     sync.RWMutex
	stepBytes int

	starts, active, steps, failures atomic.Int64
}

func main() {
	ctx, c := context.Background(), must(client.Dial(must(client.ConfigFromEnv())))
	var numbers []int
	for _, arg := range os.Args[2:] {
		numbers = append(numbers, must(strconv.Atoi(arg)))
	}
	if action, ok := actions[os.Args[1]]; ok {
		action(ctx, c, numbers)
		return
	}
	outageBegun, beginOutage := context.WithCancel(ctx)
	w := &worker{client: c, outageBegun: outageBegun, stepBytes: must(strconv.Atoi(os.Getenv("STEP_BYTES")))}
	go w.run(ctx, os.Args[1], numbers[0], numbers[1])
	go w.report()
	isHeld := false
	for commands := bufio.NewScanner(os.Stdin); commands.Scan(); {
		if isHeld {
			w.model.Unlock()
		}
		isHeld = commands.Text() == "hold"
		if isHeld {
			w.model.Lock()
		}
		w.isModelDown.Store(commands.Text() == "outage")
		beginOutage()
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return v
}

func nameOf(number int) string { return fmt.Sprintf("%s/%05d", prefix, number) }

func (w *worker) report() {
	out := json.NewEncoder(os.Stdout)
	for range time.Tick(reportInterval) {
		counts := map[string]int64{"starts": w.starts.Load(), "active": w.active.Load(), "steps": w.steps.Load(), "failures": w.failures.Load()}
		if err := out.Encode(counts); err != nil {
			log.Fatal(err)
		}
	}
}

func (w *worker) run(ctx context.Context, runner string, first, count int) {
	switch runner {
	case "run":
		for i := first; i < first+count; i++ {
			cfg, step := w.define(nameOf(i))
			go func() { w.ended(agent.Run(ctx, w.client, cfg, step)) }()
		}
	case "pool":
		w.ended(agent.RunPool(ctx, w.client, agent.Pool[state]{Prefix: prefix, New: w.define}))
	case "serve":
		go w.wake(ctx, first, count)
		w.ended(agent.Serve(ctx, w.client, agent.Service[state]{Prefix: prefix}, w.servedStep))
	case "hub":
		w.ended(agent.Serve(ctx, w.client, agent.Service[tally]{Prefix: prefix}, w.hubStep))
	case "market":
		market{worker: w}.runAccounts(ctx)
	case "market-closer":
		market{worker: w, isClosing: true}.runAccounts(ctx)
	default:
		log.Fatalf("unknown runner %q", runner)
	}
}

func (w *worker) ended(err error) {
	w.failures.Add(1)
	log.Print("a runner has ended: ", err)
}

// define returns an agent that waits for a message until its next step is due.
func (w *worker) define(name string) (agent.Config[state], agent.Step[state]) {
	due := time.Now().Add(mathrand.N(meanPause))
	isBeforeOutage := w.outageBegun.Err() == nil
	return agent.Config[state]{Name: name, OnEvent: w.countStarts()}, func(ctx context.Context, t *agent.Turn[state]) error {
		waiting, cancel := context.WithDeadline(ctx, due)
		defer cancel()
		if isBeforeOutage {
			defer context.AfterFunc(w.outageBegun, cancel)() //nolint:contextcheck // that context is only a signal
		}
		if _, err := t.Message(waiting); err != nil && (waiting.Err() == nil || ctx.Err() != nil) {
			return err
		}
		if err := w.think(ctx, t); err != nil {
			return err
		}
		due = time.Now().Add(nextPause())
		isBeforeOutage = w.outageBegun.Err() == nil
		return nil
	}
}

// countStarts returns the OnEvent of one agent. The retry of a step under the same claim is not a start.
func (w *worker) countStarts() func(agent.Event) {
	isActive := false
	return func(e agent.Event) {
		switch {
		case e.Kind == agent.Restored && !isActive:
			isActive = true
			w.starts.Add(1)
			w.active.Add(1)
		case (e.Kind == agent.Lost || e.Kind == agent.Ended) && isActive:
			isActive = false
			w.active.Add(-1)
		}
	}
}

// wake sends each served agent the message after which it sets its first timer.
func (w *worker) wake(ctx context.Context, first, count int) {
	for i := first; i < first+count; i++ {
		must(client.SendJSON(ctx, w.client, nameOf(i), "start"))
	}
}

// servedStep counts an agent as active from its first step on.
func (w *worker) servedStep(ctx context.Context, t *agent.Turn[state]) error {
	if t.Woke() {
		t.SleepFor(nextPause())
		return w.think(ctx, t)
	}
	w.starts.Add(1)
	w.active.Add(1)
	t.SleepFor(mathrand.N(meanPause))
	_, err := t.Message(ctx)
	return err
}

func nextPause() time.Duration { return meanPause*2/3 + mathrand.N(meanPause*2/3) }

func (w *worker) think(ctx context.Context, t *agent.Turn[state]) error {
	answer, err := t.Effect(ctx, fmt.Sprint("model-", len(t.State.Answers)), hawser.OnUnknownRetry, w.callModel)
	if err != nil {
		return err
	}
	t.State.Answers = append(t.State.Answers, string(answer))
	t.State.Step++
	w.steps.Add(1)
	return nil
}

// callModel imitates a model. Like a real one, it puts a new request id into each error.
func (w *worker) callModel(context.Context, string) ([]byte, error) {
	if w.isModelDown.Load() {
		return nil, fmt.Errorf(`POST "https://model.example/v1/messages": 429 Too Many Requests (Request-ID: req_%s) `+
			`{"type":"error","error":{"type":"rate_limit_error","message":"over the limit of 400,000 input tokens per minute"}}`, rand.Text())
	}
	w.model.RLock()
	defer w.model.RUnlock()
	var answer []byte
	for len(answer) < w.stepBytes {
		answer = append(answer, rand.Text()...)
	}
	return answer[:w.stepBytes], nil
}
