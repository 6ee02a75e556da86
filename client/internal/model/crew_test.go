// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build unix

package model_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/client/call"
)

// This file defines the crews, which are the groups of cooperating agents that TestRun_Model runs,
// and the code of their processes.

// These environment variables configure a process of a crew.
const (
	crewEndpoints = "HAWSER_TEST_CREW_ENDPOINTS"
	crewTask      = "HAWSER_TEST_CREW_TASK" // seed, round, agent, instance and directory
)

const (
	crewJobs    = 16
	crewCredits = 1000
	crewTTL     = 1500 * time.Millisecond
	// crewTimeout limits a step's wait for a transaction or an answer, and is the duration of an
	// injected hang.
	crewTimeout = 2 * time.Second
)

// A crew has these agents besides its workers. The boss sends jobs to the workers. The oracle
// answers the workers' questions. The clerk receives the workers' notes and results, two messages
// per step.
const (
	boss   = "boss"
	oracle = "oracle"
	clerk  = "clerk"
	// pool is the name of the process group that runs all workers, if the crew uses a pool.
	pool = "workers"
)

type deed int

const (
	mark   deed = iota // records the action in the agent's state
	note               // sends a message to the clerk agent
	think              // simulates a slow model call
	charge             // runs an effect
	query              // asks the oracle agent a question
	pay                // moves credits to another agent in a transaction
	deeds
)

// action is one thing that a worker does for a job.
type action struct {
	id     string
	deed   deed
	waits  bool // true if the action should run inside Turn.Wait, provided that Wait allows this kind of action
	policy hawser.EffectPolicy
	payee  string
}

type job struct {
	id, worker string
	actions    []action
}

// crew is a randomly generated group of agents and their jobs. Every process generates the same
// crew from the seed and the round.
type crew struct {
	seed, round uint64
	agents      []string
	isPooled    bool
	every       int // Config.Every of the agent that sends the jobs
	jobs        []job
}

func newCrew(seed, round uint64) *crew {
	rng := rand.New(rand.NewPCG(seed, round))
	c := &crew{seed: seed, round: round, agents: []string{boss, oracle, clerk}, isPooled: rng.IntN(4) == 0, every: 1 + 2*rng.IntN(2)}
	for i := range 2 + rng.IntN(2) {
		c.agents = append(c.agents, fmt.Sprint(pool, "/", i))
	}
	policies := []hawser.EffectPolicy{hawser.OnUnknownRetry, hawser.OnUnknownAsk, hawser.OnUnknownSkip}
	var deck []int // shuffled kinds of actions; each kind occurs once inside and once outside Turn.Wait before any kind repeats
	for n := range crewJobs {
		worker := 3 + rng.IntN(len(c.agents)-3)
		j := job{id: fmt.Sprint("job", n), worker: c.agents[worker]}
		for i := range 2 + rng.IntN(5) {
			if len(deck) == 0 {
				deck = rng.Perm(2 * int(deeds))
			}
			card := deck[0]
			deck = deck[1:]
			j.actions = append(j.actions, action{
				id: fmt.Sprint(j.id, ".", i), deed: deed(card / 2), waits: card%2 == 0,
				policy: policies[rng.IntN(len(policies))], payee: c.agents[(worker+1+rng.IntN(len(c.agents)-1))%len(c.agents)],
			})
		}
		c.jobs = append(c.jobs, j)
	}
	return c
}

// name returns the name of one of the crew's agents in the cluster.
func (c *crew) name(agent string) string { return fmt.Sprintf("crew%d/%s", c.round, agent) }

// expected returns the entries that each agent's ledger must contain at the end of the test.
func (c *crew) expected() map[string][]string {
	want := map[string][]string{}
	for _, j := range c.jobs {
		want[boss] = append(want[boss], "sent "+j.id)
		want[j.worker] = append(want[j.worker], "took "+j.id)
		want[clerk] = append(want[clerk], "got result "+j.id)
		for _, a := range j.actions {
			switch a.deed {
			case mark:
				want[j.worker] = append(want[j.worker], "marked "+a.id)
			case note:
				want[clerk] = append(want[clerk], "got note "+a.id)
			case query:
				want[oracle] = append(want[oracle], "asked "+a.id)
				want[j.worker] = append(want[j.worker], "heard re "+a.id)
			case pay:
				want[j.worker] = append(want[j.worker], "moved "+a.id)
				want[a.payee] = append(want[a.payee], "moved "+a.id)
			case think, charge, deeds:
			}
		}
	}
	return want
}

// ledger is the state of each agent in the test: its credits and a record of what it has done.
type ledger struct {
	Credits int
	// Steps counts the jobs sent if the agent is the boss, and the messages received if the agent
	// is the clerk.
	Steps int
	// Entries counts how often the agent has recorded each event, by the event's description.
	Entries map[string]int
	// Receipts holds the result of each effect, or "" if its outcome is unknown.
	Receipts map[string]string
}

func newLedger() *ledger {
	return &ledger{Credits: crewCredits, Entries: map[string]int{}, Receipts: map[string]string{}}
}

// transfer returns a transaction that moves credits.
func (c *crew) transfer(id, from, to string) client.Txn {
	return client.Txn{Timeout: crewTimeout, Participants: []client.TxnTask{
		{Agent: c.name(from), Payload: []byte(id + " -7")}, {Agent: c.name(to), Payload: []byte(id + " 7")},
	}}
}

// book is the Prepare function with which every agent votes on a transfer. It rejects a second
// payment for the same job. It accepts all other transfers, so that the test
// would detect a duplicate.
func book(_ context.Context, l *ledger, req client.TxnRequest) (*ledger, error) {
	id, text, _ := strings.Cut(string(req.Payload), " ")
	amount, err := strconv.Atoi(text)
	if strings.HasPrefix(id, "job") && l.Entries["moved "+id] > 0 {
		return nil, client.VoteNo("paid before")
	}
	l.Credits += amount
	l.Entries["moved "+id]++
	return l, err
}

// crewMember is one process of the group of cooperating agents that the test runs.
type crewMember struct {
	*crew

	client *client.Client
	dir    string

	mu  sync.Mutex
	rng *rand.Rand // guarded by mu
}

// draw returns a random number below n.
func (m *crewMember) draw(n int) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.rng.IntN(n)
}

// runCrewMember runs one agent of a crew, or a member of its pool, until the standard input ends.
func runCrewMember(endpoints []string) error {
	var seed, round, life uint64
	var name, dir string
	if _, err := fmt.Sscanf(os.Getenv(crewTask), "%d %d %s %d %q", &seed, &round, &name, &life, &dir); err != nil {
		return err
	}
	c, err := client.Dial(client.Config{Endpoints: endpoints})
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin) // a read error also stops the member
		stop()
	}()
	m := &crewMember{crew: newCrew(seed, round), client: c, dir: dir, rng: rand.New(rand.NewPCG(seed, round<<32|life))}
	err = m.run(ctx, name)
	if ctx.Err() != nil {
		return nil // the member was stopped, and the next process repeats the unsaved steps
	}
	return fmt.Errorf("its Run has ended: %w", err)
}

func (m *crewMember) run(ctx context.Context, name string) error {
	cfg := agent.Config[ledger]{Name: m.name(name), New: newLedger, TTL: crewTTL, Participant: agent.Participant[ledger]{Prepare: book}}
	switch name {
	case boss:
		cfg.Every, cfg.Interval = m.every, time.Second
		return agent.Run(ctx, m.client, cfg, m.lead)
	case oracle:
		return agent.Run(ctx, m.client, cfg, m.answer)
	case clerk:
		return agent.Run(ctx, m.client, cfg, m.file)
	case pool:
		return agent.RunPool(ctx, m.client, agent.Pool[ledger]{
			Prefix: m.name(pool), TTL: crewTTL,
			New: func(string) (agent.Config[ledger], agent.Step[ledger]) { return cfg, m.work },
			OnError: func(name string, err error) {
				fmt.Fprintf(os.Stderr, "Run of %s has ended: %v\n", name, err)
				os.Exit(1)
			},
		})
	}
	return agent.Run(ctx, m.client, cfg, m.work)
}

// maybeFail is called between any two operations of a step, and may fail the step. While the test
// injects faults, maybeFail may also hang or kill the process.
func (m *crewMember) maybeFail(ctx context.Context) error {
	luck := m.draw(200)
	if luck >= 20 {
		return nil
	}
	_, calm := os.Stat(filepath.Join(m.dir, stormFile))
	switch {
	case luck == 0 && calm == nil:
		return syscall.Kill(os.Getpid(), syscall.SIGKILL)
	case luck == 1 && calm == nil:
		ctx, cancel := context.WithTimeout(ctx, crewTimeout)
		defer cancel()
		<-ctx.Done()
		return ctx.Err()
	}
	return call.Transient(errors.New("the model is away"))
}

// think simulates a call to a model.
func (m *crewMember) think(ctx context.Context) error {
	select {
	case <-time.After(time.Duration(m.draw(200)) * time.Millisecond):
		return m.maybeFail(ctx)
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// lead is the step function of the boss agent. Each step sends one job to a worker.
func (m *crewMember) lead(ctx context.Context, t *agent.Turn[ledger]) error {
	if t.State.Steps == len(m.jobs) {
		_, err := t.Message(ctx) // no message ever arrives
		return err
	}
	j := m.jobs[t.State.Steps]
	t.Send(m.name(j.worker), fmt.Append(nil, t.State.Steps))
	t.State.Entries["sent "+j.id]++
	err := t.Wait(ctx, m.think)
	t.State.Steps++
	return err
}

// answer is the step function of the oracle agent. Each step answers one question.
func (m *crewMember) answer(ctx context.Context, t *agent.Turn[ledger]) error {
	q, err := t.Message(ctx)
	if err != nil {
		return err
	}
	t.Answer(q, fmt.Appendf(nil, "re %s", q.Payload))
	err = t.Wait(ctx, m.think)
	t.State.Entries["asked "+string(q.Payload)]++
	return err
}

// file is the step function of the clerk agent, which receives the workers' notes and results.
func (m *crewMember) file(ctx context.Context, t *agent.Turn[ledger]) error {
	all := 0
	for _, entry := range m.expected()[clerk] {
		if strings.HasPrefix(entry, "got ") {
			all++
		}
	}
	var taken []string
	for len(taken) == 0 || len(taken) == 1 && t.State.Steps+1 < all {
		message, err := t.Message(ctx)
		if err != nil {
			return err
		}
		taken = append(taken, string(message.Payload))
	}
	for _, text := range taken {
		t.State.Steps++
		t.State.Entries["got "+text]++
	}
	return m.maybeFail(ctx)
}

// work is the step function of a worker agent. Each step does one job.
func (m *crewMember) work(ctx context.Context, t *agent.Turn[ledger]) error {
	message, err := t.Message(ctx)
	if err != nil {
		return err
	}
	n, err := strconv.Atoi(string(message.Payload))
	if err != nil {
		return err
	}
	j := m.jobs[n]
	t.State.Entries["took "+j.id]++
	for _, a := range j.actions {
		if err := m.act(ctx, t, j.worker, a); err != nil {
			return err
		}
		if err := m.maybeFail(ctx); err != nil {
			return err
		}
	}
	t.Send(m.name(clerk), []byte("result "+j.id))
	return nil
}

func (m *crewMember) act(ctx context.Context, t *agent.Turn[ledger], worker string, a action) error {
	do := func(call func(context.Context) error) error {
		if a.waits {
			return t.Wait(ctx, call)
		}
		return call(ctx)
	}
	switch a.deed {
	case mark:
		t.State.Entries["marked "+a.id]++
	case note:
		t.Send(m.name(clerk), []byte("note "+a.id))
	case think:
		return do(m.think)
	case charge:
		var receipt []byte
		err := do(func(ctx context.Context) (err error) {
			receipt, err = t.Effect(ctx, a.id, a.policy, func(ctx context.Context, key string) ([]byte, error) { return m.charge(ctx, a.id, key) })
			return err
		})
		t.State.Receipts[a.id] = string(receipt)
		if _, isUnknown := errors.AsType[*hawser.UnknownEffectError](err); !isUnknown {
			return err
		}
	case query:
		answer, err := m.query(t, a, do)
		t.State.Entries["heard "+answer]++
		return err
	case pay:
		if t.State.Entries["moved "+a.id] > 0 {
			return nil
		}
		err := do(func(ctx context.Context) error {
			_, err := m.client.Transact(ctx, m.transfer(a.id, worker, a.payee))
			return err
		})
		if t.State.Entries["moved "+a.id] == 0 || !errors.Is(err, hawser.ErrTxnAborted) {
			return err
		}
	case deeds:
	}
	return nil
}

func (m *crewMember) query(t *agent.Turn[ledger], a action, do func(func(context.Context) error) error) (string, error) {
	var answer hawser.Message
	err := do(func(ctx context.Context) (err error) {
		ctx, cancel := context.WithTimeout(ctx, crewTimeout)
		defer cancel()
		answer, err = t.Ask(ctx, m.name(oracle), []byte(a.id))
		return err
	})
	return string(answer.Payload), err
}

// charge simulates an external call, and records it in a file. The response may be lost.
func (m *crewMember) charge(ctx context.Context, id, key string) ([]byte, error) {
	bank, err := os.OpenFile(filepath.Join(m.dir, bankFile), os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return nil, err
	}
	_, err = fmt.Fprintln(bank, id, key)
	return []byte(key), errors.Join(err, bank.Close(), m.think(ctx))
}
