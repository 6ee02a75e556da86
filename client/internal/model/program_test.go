// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package model_test

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

var programCount = flag.Int("model.programs", 24, "how many programs TestPrograms_Model generates")

// Claim: under Run, RunPool and Serve, nothing is lost or stuck silently. Each event of
// program_events_test.go states its invariant, and after each event the agent works again.
//
// Method: a program has a random type of state, and a random sequence of events happens to it in
// virtual time.
func TestPrograms_Model(t *testing.T) {
	testutil.Medium(t)
	seed := testutil.Seed(t)
	for n := range *programCount {
		runner := runners[n%len(runners)]
		t.Run(fmt.Sprint(n, "-", runner), func(t *testing.T) {
			aged.Choose(t, (seed+uint64(n))%2 == 1)
			simtest.Run(t, func(t *testing.T) {
				rng := rand.New(rand.NewPCG(seed, uint64(n)))
				pick(rng, stateTypes...)(t, rng, runner)
			})
		})
	}
}

var runners = []string{"Run", "RunPool", "Serve"}

type (
	exported[T any] struct{ Part T }
	private[T any]  struct{ part T }
)

// stateTypes plays a program for each type of state.
var stateTypes = []func(*testing.T, *rand.Rand, string){
	play(integer),
	play(untyped),
	play(inField(inMap(untyped))),
	play(inList(inField(untyped))),
	play(inMap(inField(integer))),
	play(inPrivate(integer)),
	play(inField(inList(inPrivate(integer)))),
	play(inMap(inPrivate(untyped))),
}

type generator[T any] = func(*rand.Rand) T

func pick[T any](rng *rand.Rand, choices ...T) T { return choices[rng.IntN(len(choices))] }

func integer(rng *rand.Rand) int64 { return pick[int64](rng, 0, 1<<53, -1<<60) + rng.Int64N(100)*2 + 1 }

func untyped(rng *rand.Rand) any {
	return pick(rng,
		func() any { return integer(rng) },
		func() any { return fmt.Sprint(integer(rng)) },
		func() any { return inList(integer)(rng) },
		func() any { return inMap(untyped)(rng) },
		func() any { return inPrivate(integer)(rng) },
	)()
}

func inField[T any](part generator[T]) generator[exported[T]] {
	return func(rng *rand.Rand) exported[T] { return exported[T]{part(rng)} }
}

func inPrivate[T any](part generator[T]) generator[private[T]] {
	return func(rng *rand.Rand) private[T] { return private[T]{part: part(rng)} }
}

func inList[T any](item generator[T]) generator[[]T] {
	return func(rng *rand.Rand) []T { return []T{item(rng), item(rng)} }
}

func inMap[T any](item generator[T]) generator[map[string]T] {
	return func(rng *rand.Rand) map[string]T { return map[string]T{"key": item(rng)} }
}

const (
	team   = "team"
	member = team + "/member"
)

// program runs one agent. Each step takes a message, and does the next task.
type program[S any] struct {
	t        *testing.T
	rng      *rand.Rand
	runner   string
	generate generator[S]
	cluster  *hawsertest.Cluster
	// outside is the client of the test itself.
	outside *client.Client
	process *process
	schema  string
	// names counts the names that events have used.
	names int

	task atomic.Pointer[agent.Step[S]]
	// callback is the body of Commit and Rollback, or nil.
	callback atomic.Pointer[func(context.Context) error]
}

// process records what one run of the program has reported.
type process struct {
	client *client.Client
	stop   func()
	losses atomic.Int32

	mu       sync.Mutex
	warnings strings.Builder
	failures []error
}

func (p *process) Write(line []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.warnings.Write(line)
}

func (p *process) fail(_ string, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err != nil {
		p.failures = append(p.failures, err)
	}
}

func (p *process) reported() (warnings string, failures []error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.warnings.String(), slices.Clone(p.failures)
}

func (p *process) logger() *slog.Logger {
	return slog.New(slog.NewTextHandler(p, &slog.HandlerOptions{Level: slog.LevelWarn}))
}

func play[S any](generate generator[S]) func(*testing.T, *rand.Rand, string) {
	return func(t *testing.T, rng *rand.Rand, runner string) {
		t.Helper()
		p := &program[S]{t: t, rng: rng, runner: runner, generate: generate, cluster: simtest.StartCluster(t, 1, simtest.InMemory)}
		p.outside = p.cluster.Client()
		if rng.IntN(4) == 0 {
			p.check(p.outside.Send(t.Context(), member, nil, client.CreateRecipient()))
		} else {
			p.check(p.outside.Agent(member).Save(t.Context(), []byte("null"), client.ContentType("application/json")))
		}
		p.process = p.start()
		p.do("the first step", nil)
		events := []func(){p.changeState, p.saveJSON, p.failElsewhere, p.loseClaim, p.blockCallback, p.waitThroughOutage, p.loseResponse, p.deploy, p.pay}
		for _, i := range rng.Perm(len(events))[:4] {
			events[i]()
			p.do("a step after the event", nil)
		}
	}
}

func (p *program[S]) check(_ any, err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

func (p *program[S]) newName() string {
	p.names++
	return fmt.Sprint("other-", p.names)
}

// await fails the test unless the condition holds within a minute.
func (p *program[S]) await(what string, condition func() bool) {
	p.t.Helper()
	for began := time.Now(); !condition(); time.Sleep(250 * time.Millisecond) {
		if time.Since(began) > time.Minute {
			warnings, failures := p.process.reported()
			p.t.Fatalf("still waiting for %s\nfailures: %v\nwarnings:\n%s", what, failures, warnings)
		}
	}
}

// dial returns a process that runs no agent.
func (p *program[S]) dial(options ...grpc.DialOption) *process {
	proc := &process{}
	c, err := simtest.Client(client.Config{Endpoints: []string{p.cluster.Endpoint(0)}, Logger: proc.logger(), DialOptions: options})
	p.check(c, err)
	p.t.Cleanup(func() { c.Close() })
	proc.client = c
	return proc
}

// start starts a process with the program's current schema.
func (p *program[S]) start() *process {
	proc := p.dial()
	cfg := agent.Config[S]{Schema: p.schema, Logger: proc.logger(), OnEvent: func(e agent.Event) {
		if e.Kind == agent.Lost {
			proc.losses.Add(1)
		}
	}}
	ctx, cancel := context.WithCancel(p.t.Context())
	var running sync.WaitGroup
	running.Go(func() { proc.fail("", p.run(ctx, proc, cfg)) })
	proc.stop = func() {
		cancel()
		running.Wait()
	}
	p.t.Cleanup(proc.stop)
	return proc
}

func (p *program[S]) restart() {
	p.process.stop()
	p.process = p.start()
}

func (p *program[S]) run(ctx context.Context, proc *process, cfg agent.Config[S]) error {
	if p.runner == "Serve" {
		return agent.Serve(ctx, proc.client, agent.Service[S]{Prefix: team, Config: cfg, OnError: proc.fail}, p.step)
	}
	cfg.Name, cfg.Participant = member, agent.Participant[S]{
		Prepare:  func(_ context.Context, state *S, _ client.TxnRequest) (*S, error) { return state, nil },
		Commit:   p.commit,
		Rollback: p.rollback,
	}
	if p.runner == "Run" {
		return agent.Run(ctx, proc.client, cfg, p.step)
	}
	return agent.RunPool(ctx, proc.client, agent.Pool[S]{
		Prefix: team, Logger: cfg.Logger, OnError: proc.fail,
		New: func(string) (agent.Config[S], agent.Step[S]) { return cfg, p.step },
	})
}

func (p *program[S]) step(ctx context.Context, t *agent.Turn[S]) error {
	_, err := t.Message(ctx)
	if task := p.task.Load(); err == nil && task != nil && *task != nil {
		return (*task)(ctx, t)
	}
	return err
}

func (p *program[S]) commit(ctx context.Context, id hawser.TxnID, _ uint64) error {
	return p.rollback(ctx, id)
}

func (p *program[S]) rollback(ctx context.Context, _ hawser.TxnID) error {
	if callback := p.callback.Load(); callback != nil {
		return (*callback)(ctx)
	}
	return nil
}

// assign makes the agent do a task, which may be nil.
func (p *program[S]) assign(task agent.Step[S]) {
	p.task.Store(&task)
	p.check(p.outside.Send(p.t.Context(), member, nil))
}

// do makes the agent do a task, and waits until the step is saved.
func (p *program[S]) do(what string, task agent.Step[S]) {
	p.t.Helper()
	p.assign(task)
	p.await(what, func() bool {
		cp, err := p.outside.Agent(member).Restore(p.t.Context())
		return err == nil && len(cp.Messages) == 0
	})
}
