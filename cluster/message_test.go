// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

var (
	pipelineMessages  = flag.Int("pipeline.messages", 300, "messages that TestMessages_Pipeline sends")
	pipelineProcesses = flag.Bool("pipeline.processes", false, "have its agents in processes of their own, which are killed")
	pipelineWorker    = flag.String("pipeline.worker", "", "what this process is: FROM,TO,ENDPOINT...; empty for the test")
)

// Claim: messages are queued in order, and Restore returns them. The save that consumes messages
// removes them. The same save sends its outgoing messages atomically and exactly once.
func TestMessages_MoveWithASave(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 3).Client()
		a, b := c.Agent("a"), c.Agent("b")
		for _, agent := range []*client.Agent{a, b} {
			if _, err := agent.Save(t.Context(), []byte("one")); err != nil {
				t.Fatal(err)
			}
		}
		s := c.Sender()
		for i := range 3 {
			m, err := s.Send(t.Context(), "a", fmt.Appendf(nil, "message %d", i), client.Label("n", fmt.Sprint(i)))
			if err != nil || m.Number != uint64(i+1) {
				t.Fatalf("%+v %v", m, err)
			}
		}
		cp, err := a.Restore(t.Context())
		if err != nil || len(cp.Messages) != 3 || string(cp.Messages[1].Payload) != "message 1" || cp.Messages[1].Labels["n"] != "1" || cp.MoreMessages {
			t.Fatalf("%+v %v", cp.Messages, err)
		}
		if cp, err := a.Restore(t.Context(), client.WithoutMessages()); err != nil || len(cp.Messages) > 0 {
			t.Errorf("%+v %v", cp.Messages, err)
		}
		// The state is large, so that it is sent in parts.
		large := slices.Repeat([]byte("large and larger "), 100_000)
		for i := range large {
			large[i] ^= byte(rand.Uint32())
		}
		v, err := a.Save(t.Context(), large, client.Consume(3, 1), client.Emit("b", []byte("from a"), client.Label("k", "v")), client.Emit("a", []byte("to myself")))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := a.Save(t.Context(), []byte("again"), client.Consume(2, 3)); !errors.Is(err, hawser.ErrMessageGone) {
			t.Errorf("consumed twice: %v", err)
		}
		cp, err = a.Restore(t.Context())
		if err != nil || cp.Version.Number != v.Number || len(cp.Messages) != 2 || cp.Messages[0].Number != 2 || string(cp.Messages[1].Payload) != "to myself" {
			t.Fatalf("%d %+v %v", cp.Version.Number, cp.Messages, err)
		}
		cp, err = b.Restore(t.Context())
		if err != nil || len(cp.Messages) != 1 {
			t.Fatalf("%+v %v", cp.Messages, err)
		}
		if m := cp.Messages[0]; string(m.Payload) != "from a" || m.From != (hawser.VersionRef{Agent: a.ID(), Number: v.Number}) || m.Labels["k"] != "v" || m.Revision != v.Revision {
			t.Errorf("%+v", m)
		}
		if _, err := b.Rollback(t.Context(), 1); err != nil {
			t.Fatal(err)
		}
		if err := s.Close(t.Context()); err != nil {
			t.Error(err)
		}
		if m, err := s.Send(t.Context(), "b", nil); err != nil || m.Number != 2 {
			t.Errorf("after Close: %+v %v", m, err)
		}
		if err := b.Delete(t.Context()); err != nil {
			t.Fatal(err)
		}
		if _, err := c.Send(t.Context(), "b", nil); !errors.Is(err, hawser.ErrNotFound) {
			t.Errorf("to an agent that was deleted: %v", err)
		}
		if n := len(collectMessages(t, b)); n != 0 {
			t.Errorf("%d messages of an agent that was deleted", n)
		}
	})
}

func collectMessages(t *testing.T, a *client.Agent) (messages []hawser.Message) {
	t.Helper()
	for m, err := range a.Messages(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		messages = append(messages, m)
	}
	return messages
}

// Invalid requests are refused with an error that names the problem, and change nothing.
func TestMessages_BadInput(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.Start(t)
		a := c.Agent("a")
		if _, err := a.Save(t.Context(), []byte("one")); err != nil {
			t.Fatal(err)
		}
		m, err := c.Send(t.Context(), "a", nil)
		if err != nil {
			t.Fatal(err)
		}
		huge := make([]byte, hawser.MaxMessage+1)
		many := make([]uint64, hawser.MaxConsumed+1)
		for i := range many {
			many[i] = m.Number + uint64(i)
		}
		save := func(opts ...client.SaveOption) error {
			_, err := a.Save(t.Context(), []byte("two"), opts...)
			return err
		}
		send := func(agent string, payload []byte, opts ...client.MessageOption) error {
			_, err := c.Send(t.Context(), agent, payload, opts...)
			return err
		}
		foreign := hawser.MessageID{Session: hawser.NewSessionID(), Sequence: 1}
		gap := hawser.MessageID{Session: m.ID.Session, Sequence: m.ID.Sequence + 5}
		emits := func(n, size int) (opts []client.SaveOption) {
			for range n {
				opts = append(opts, client.Emit("a", make([]byte, size)))
			}
			return opts
		}
		for _, test := range []struct {
			what string
			err  error
			want error
		}{
			{"too large", send("a", huge), hawser.ErrTooLarge},
			{"nobody", send("nobody", nil), hawser.ErrNotFound},
			{"bad name", send("a//b", nil), hawser.ErrInvalid},
			{"label", send("a", nil, client.Label("", "x")), hawser.ErrInvalid},
			{"foreign session", send("a", nil, client.WithMessageID(foreign)), hawser.ErrRequestExpired},
			{"gap", send("a", nil, client.WithMessageID(gap)), hawser.ErrInvalid},
			{"no sequence", send("a", nil, client.WithMessageID(hawser.MessageID{Session: m.ID.Session})), hawser.ErrInvalid},
			{"another message", send("a", []byte("x"), client.WithMessageID(m.ID)), hawser.ErrRequestMismatch},
			{"the same again", send("a", nil, client.WithMessageID(m.ID)), nil},
			{"consume none", save(client.Consume(0)), hawser.ErrInvalid},
			{"consume twice", save(client.Consume(m.Number, m.Number)), hawser.ErrInvalid},
			{"consume absurd", save(client.Consume(m.Number, 1<<63)), hawser.ErrInvalid},
			{"consume the next", save(client.Consume(m.Number + 1)), hawser.ErrInvalid},
			{"consume many", save(client.Consume(many...)), hawser.ErrInvalid},
			{"emit to nobody", save(client.Consume(m.Number), client.Emit("nobody", nil)), hawser.ErrNotFound},
			{"emit to a bad name", save(client.Emit("../x", nil)), hawser.ErrInvalid},
			{"emit many", save(emits(hawser.MaxEmitted+1, 0)...), hawser.ErrInvalid},
			{"emit large", save(emits(1, hawser.MaxMessage+1)...), hawser.ErrTooLarge},
			{"emit large together", save(emits(2, hawser.MaxMessage)...), hawser.ErrTooLarge},
		} {
			if !errors.Is(test.err, test.want) {
				t.Errorf("%s: %v, want %v", test.what, test.err, test.want)
			}
		}
		if in := collectMessages(t, a); len(in) != 1 || a.Head() != aged.Version(1) {
			t.Errorf("%d messages, head %d", len(in), a.Head())
		}
		// A save with the largest allowed state and messages still fits into one log entry.
		state := make([]byte, 127<<10)
		for i := range state {
			state[i] = byte(rand.Uint32())
		}
		opts := emits(hawser.MaxEmitted, (hawser.MaxEmittedBytes-hawser.MaxEmitted)/hawser.MaxEmitted)
		for i := range hawser.MaxLabels {
			opts = append(opts, client.Label(fmt.Sprint(i, strings.Repeat("k", hawser.MaxLabelKey-2)), strings.Repeat("v", hawser.MaxLabelValue)))
		}
		for range hawser.MaxDerivedFrom {
			opts = append(opts, client.DerivedFrom(hawser.VersionRef{Agent: hawser.AgentID{Namespace: "default", Name: strings.Repeat("n", hawser.MaxAgentName)}, Number: 1 << 60}))
		}
		if _, err := a.Save(t.Context(), state, opts...); err != nil {
			t.Error(err)
		}
	})
}

// A full inbox applies backpressure, and accepts more once a message is consumed.
func TestMessages_FullInbox(t *testing.T) {
	testutil.Long(t)
	simtest.Run(t, func(t *testing.T) {
		c := simtest.Start(t)
		a := c.Agent("a")
		if _, err := a.Save(t.Context(), nil); err != nil {
			t.Fatal(err)
		}
		s := c.Sender()
		full := hawser.MaxInboxBytes / hawser.MaxMessage
		for i := range full {
			if _, err := s.Send(t.Context(), "a", make([]byte, hawser.MaxMessage)); err != nil {
				t.Fatal(i, err)
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if _, err := s.Send(ctx, "a", []byte("x")); !errors.Is(err, hawser.ErrOverloaded) {
			t.Errorf("%v", err)
		}
		if cp, err := a.Restore(t.Context()); err != nil || !cp.MoreMessages || len(cp.Messages) != 4 {
			t.Errorf("%d messages, more %t: %v", len(cp.Messages), cp.MoreMessages, err)
		}
		if n := len(collectMessages(t, a)); n != full {
			t.Errorf("listed %d of %d", n, full)
		}
		// A save that consumes a message from a full inbox may use the freed space to send a
		// message to the same inbox.
		if _, err := a.Save(t.Context(), []byte("kept"), client.Consume(1), client.Emit("a", make([]byte, hawser.MaxMessage))); err != nil {
			t.Fatal(err)
		}
		ctx, cancel = context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if _, err := a.Save(ctx, []byte("more"), client.Consume(2), client.Emit("a", make([]byte, hawser.MaxMessage)), client.Emit("a", []byte("x"))); !errors.Is(err, hawser.ErrOverloaded) {
			t.Errorf("more than it consumes: %v", err)
		}
		if _, err := a.Save(t.Context(), []byte("one"), client.Consume(2)); err != nil {
			t.Fatal(err)
		}
		if m, err := s.Send(t.Context(), "a", []byte("x")); err != nil || m.Number != uint64(full+2) {
			t.Errorf("%+v %v", m, err)
		}
	})
}

// An inbox stream waits for messages, resumes at another node, and starts from the beginning when
// it is opened again.
func TestMessages_InboxResumes(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		nodes := simtest.StartCluster(t, 3)
		c := nodes.Client()
		if _, err := c.Agent("a").Save(t.Context(), nil); err != nil {
			t.Fatal(err)
		}
		const n = 30
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		received := make(chan hawser.Message)
		var group sync.WaitGroup
		group.Go(func() {
			for m, err := range c.Agent("a").Inbox(ctx) {
				if err != nil {
					t.Error(err)
					break
				}
				if received <- m; m.Number == n {
					break
				}
			}
			close(received)
		})
		s := c.Sender()
		var sent sync.WaitGroup
		sent.Go(func() {
			for i := range n {
				for {
					_, err := s.Send(ctx, "a", []byte{byte(i)})
					if err == nil {
						break
					}
					if ctx.Err() != nil {
						t.Error(err)
						return
					}
				}
			}
		})
		next := uint64(1)
		for m := range received {
			if m.Number != next || len(m.Payload) != 1 || m.Payload[0] != byte(next-1) {
				t.Fatalf("%+v, want %d", m, next)
			}
			if next == 5 {
				nodes.Kill(nodes.Leader())
			}
			next++
		}
		sent.Wait()
		group.Wait()
		if next != n+1 {
			t.Errorf("the inbox ended before message %d", next)
		}
		for m, err := range c.Agent("a").Inbox(ctx, client.AfterMessage(7)) {
			if err != nil || m.Number != 8 {
				t.Errorf("%+v %v", m, err)
			}
			break
		}
	})
}

// stage is the state of one agent in the test's pipeline of agents. It counts how often the agent
// has seen each message.
type stage struct {
	Seen map[string]int `json:"seen"`
}

// worker runs successive instances of an agent that receives messages, counts them and forwards
// them.
type worker struct {
	c         *client.Client
	endpoints []string
	from, to  string
	lives     atomic.Int64
	rng       *rand.Rand
}

// live runs one instance of the agent after another until ctx ends. Each instance is interrupted at
// a random time: its context is canceled, its process is killed, or it loses its claim.
func (w *worker) live(ctx context.Context) {
	instance := w.instance
	if *pipelineProcesses {
		instance = w.process
	}
	for ctx.Err() == nil {
		life, cancel := context.WithTimeout(ctx, time.Duration(20+w.rng.IntN(3000))*time.Millisecond)
		_ = instance(life) // an instance usually ends with an error, because it is interrupted
		if w.lives.Add(1); w.rng.IntN(4) == 0 && ctx.Err() == nil {
			short, end := context.WithTimeout(ctx, time.Second)
			_ = w.c.Agent(w.from).Unclaim(short, "for a test")
			end()
		}
		cancel()
	}
}

// process runs an instance in a separate process, which is killed (SIGKILL) when ctx ends.
func (w *worker) process(ctx context.Context) error {
	role := strings.Join(append([]string{w.from, w.to}, w.endpoints...), ",")
	cmd := exec.CommandContext(ctx, os.Args[0], "-test.run=^TestMessages_Worker$", "-pipeline.worker="+role)
	cmd.Stderr = os.Stderr
	return cmd.Run()
}

// TestMessages_Worker is the entry point for the child processes of TestMessages_Pipeline.
func TestMessages_Worker(t *testing.T) {
	testutil.Long(t)
	if *pipelineWorker == "" {
		t.Skip("a process of TestMessages_Pipeline, which starts it")
	}
	role := strings.Split(*pipelineWorker, ",")
	w := &worker{from: role[0], to: role[1], endpoints: role[2:], rng: rand.New(rand.NewPCG(rand.Uint64(), 0))}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute) // in case the parent is gone and cannot kill it
	defer cancel()
	_ = w.instance(ctx) // an instance usually ends with an error, because it is interrupted
}

// instance claims the agent, restores it and works until it is interrupted.
func (w *worker) instance(ctx context.Context) error {
	c, err := simtest.Client(client.Config{Endpoints: w.endpoints})
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }() // Close does not release the claim, so the next owner may have to wait for the lease to expire
	own, err := c.Agent(w.from).Claim(ctx, client.TTL(time.Second))
	if err != nil {
		return err
	}
	if w.rng.IntN(2) == 0 {
		defer func() {
			release, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
			defer cancel()
			_ = own.Release(release)
		}()
	}
	for ctx.Err() == nil {
		if err := w.step(ctx, own); err != nil && !errors.Is(err, hawser.ErrOverloaded) {
			if errors.Is(err, hawser.ErrFenced) || errors.Is(err, hawser.ErrOwnershipLost) || ctx.Err() != nil {
				return err
			}
		}
	}
	return ctx.Err()
}

// step restores the agent, consumes the waiting messages, and saves the new state together with the
// forwarded messages.
func (w *worker) step(ctx context.Context, own *client.Claim) error {
	cp, err := own.Restore(ctx)
	state := stage{Seen: map[string]int{}}
	switch {
	case errors.Is(err, hawser.ErrNotFound):
		for m, err := range own.Agent().Messages(ctx, client.Limit(100)) {
			if err != nil {
				return err
			}
			cp.Messages = append(cp.Messages, m)
		}
	case err != nil:
		return err
	default:
		if err := json.Unmarshal(cp.State, &state); err != nil {
			return err
		}
	}
	if len(cp.Messages) == 0 {
		waiting, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
		defer cancel()
		for range own.Agent().Inbox(waiting) {
			return nil
		}
		return ctx.Err()
	}
	take := cp.Messages[:1+w.rng.IntN(len(cp.Messages))]
	var opts []client.SaveOption
	for _, m := range take {
		state.Seen[string(m.Payload)]++
		opts = append(opts, client.Consume(m.Number))
		if w.to != "" {
			opts = append(opts, client.Emit(w.to, m.Payload))
		}
	}
	b, err := json.Marshal(state)
	if err != nil {
		return err
	}
	_, err = own.Save(ctx, b, opts...)
	return err
}

// Claim: every message that passes through three agents is in each agent's state exactly once,
// although owners are interrupted at any point, lose their claims, and the cluster loses its
// leader. The flag -pipeline.processes kills the owners' processes, and -pipeline.messages sets the
// number of messages.
func TestMessages_Pipeline(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	n := *pipelineMessages
	nodes := hawsertest.StartCluster(t, 3)
	c := nodes.Client()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute+time.Duration(n)*50*time.Millisecond)
	defer cancel()
	names := []string{"a", "b", "c"}
	for _, name := range names {
		if _, err := c.Agent(name).Save(ctx, []byte(`{"seen":{}}`)); err != nil {
			t.Fatal(err)
		}
	}
	work, stop := context.WithCancel(ctx)
	defer stop()
	var group sync.WaitGroup
	seed := testutil.Seed(t)
	var workers []*worker
	var endpoints []string
	for i := range nodes.Size() {
		endpoints = append(endpoints, nodes.Endpoint(i))
	}
	for i, name := range names {
		w := &worker{c: c, endpoints: endpoints, from: name, rng: rand.New(rand.NewPCG(seed, uint64(i)))}
		if i+1 < len(names) {
			w.to = names[i+1]
		}
		workers = append(workers, w)
		group.Go(func() { w.live(work) })
	}
	var unknown atomic.Int64
	for part := range 3 {
		group.Go(func() { feed(ctx, t, c, part, n, &unknown) })
	}
	killed := 0
	for begin := time.Now(); ctx.Err() == nil; {
		if done := seenBy(ctx, t, c, "c"); len(done) == n {
			break
		}
		time.Sleep(250 * time.Millisecond)
		if time.Since(begin) > 4*time.Second {
			i := nodes.KillLeader()
			time.Sleep(2 * time.Second)
			nodes.Restart(i)
			killed, begin = killed+1, time.Now()
		}
	}
	stop()
	group.Wait()
	lives := int64(0)
	for _, w := range workers {
		lives += w.lives.Load()
	}
	t.Logf("%d messages, %d instances, %d leaders killed, %d sends whose answer was lost", n, lives, killed, unknown.Load())
	for _, name := range names {
		seen := seenBy(t.Context(), t, c, name)
		if len(seen) != n {
			t.Errorf("%s has seen %d messages of %d", name, len(seen), n)
		}
		for what, times := range seen {
			if times != 1 {
				t.Errorf("%s has seen %s %d times", name, what, times)
			}
		}
		if left := collectMessages(t, c.Agent(name)); len(left) != 0 {
			t.Errorf("%d messages are left for %s", len(left), name)
		}
	}
}

// feed sends every third of n messages to the first agent of the pipeline, starting with the
// message numbered part. Some sends use contexts that end at random points. feed retries each
// message until the send is confirmed.
func feed(ctx context.Context, t *testing.T, c *client.Client, part, n int, unknown *atomic.Int64) {
	t.Helper()
	s := c.Sender()
	for i := part; i < n; i += 3 {
		payload := fmt.Appendf(nil, "m%d", i)
		for attempt := 0; ctx.Err() == nil; attempt++ {
			patience := time.Second
			if i%7 == 0 && attempt < 3 {
				patience = time.Duration(rand.IntN(30_000)) * time.Microsecond
			}
			short, cancel := context.WithTimeout(ctx, patience)
			_, err := s.Send(short, "a", payload)
			cancel()
			if err == nil {
				break
			}
			if errors.Is(err, hawser.ErrOutcomeUnknown) {
				unknown.Add(1)
			}
		}
	}
}

func seenBy(ctx context.Context, t *testing.T, c *client.Client, name string) map[string]int {
	t.Helper()
	var state stage
	cp, err := c.Agent(name).Restore(ctx)
	if err == nil {
		err = json.Unmarshal(cp.State, &state)
	}
	if err != nil {
		t.Logf("%s: %v", name, err)
	}
	return state.Seen
}

// Claim: a save under a claim carries its fence, and consumes and sends messages, however large the
// state is.
func TestMessages_LargeSaveUnderAClaim(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.Start(t)
		own, err := c.Agent("a").Claim(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.Send(t.Context(), "a", []byte("to a claim")); err != nil {
			t.Fatal(err)
		}
		if _, err := own.Restore(t.Context()); !errors.Is(err, hawser.ErrNotFound) {
			t.Fatalf("%v", err)
		}
		in := collectMessages(t, own.Agent())
		if len(in) != 1 || string(in[0].Payload) != "to a claim" {
			t.Fatalf("%+v", in)
		}
		large := make([]byte, 1<<20)
		for i := range large {
			large[i] = byte(rand.Uint32())
		}
		if _, err := own.Save(t.Context(), large, client.Consume(in[0].Number), client.Emit("a", []byte("and on"))); err != nil {
			t.Fatal(err)
		}
		if cp, err := own.Restore(t.Context()); err != nil || len(cp.Messages) != 1 || string(cp.Messages[0].Payload) != "and on" {
			t.Errorf("%+v %v", cp.Messages, err)
		}
	})
}

// Claim: one save may carry the largest inline state, messages and effect results together, each up
// to its own limit.
func TestSave_AllLimitsAtOnce(t *testing.T) {
	t.Parallel()
	c := hawsertest.Start(t)
	a := c.Agent("a")
	for _, name := range []string{"a", "b"} {
		if _, err := c.Agent(name).Save(t.Context(), nil); err != nil {
			t.Fatal(err)
		}
	}
	if _, _, err := a.BeginEffect(t.Context(), "call", hawser.OnUnknownAsk); err != nil {
		t.Fatal(err)
	}
	state := noise(127 << 10)
	message := bytes.Repeat([]byte("m"), hawser.MaxEmittedBytes/2-100)
	_, err := a.Save(t.Context(), state, client.Overwrite(),
		client.Emit("b", message), client.Emit("b", message), client.EffectDone("call", make([]byte, hawser.MaxEffectResult)))
	if err != nil {
		t.Fatal(err)
	}
}
