// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/jepsen/check"
	"github.com/hawserdb/hawser/jepsen/history"
)

// Streams is a workload of output streams. Clients compete for a few agents. They stream turns
// through [agent.Run], and parallel named steps through a claim. They also write with the fences of
// released claims. Each client follows one stream, and often reconnects.
type Streams struct{ recorder *history.Recorder }

// StreamsName is the name of the workload [Streams].
const StreamsName = "streams"

const (
	streamAgents = 3
	// These labels record the attempt that a step has streamed, and the number of its chunks.
	labelAttempt, labelChunks = "attempt", "chunks"
)

// errOnPurpose is a transient error of a step.
var errOnPurpose = errors.New("the step fails on purpose")

// Name implements Workload.
func (*Streams) Name() string { return StreamsName }

// Prepare implements Workload.
func (*Streams) Prepare(ctx context.Context, conn *client.Client) error {
	return keepAll(ctx, conn, StreamsName)
}

// Run implements Workload.
func (s *Streams) Run(ctx context.Context, id int, conn *client.Client, rng *rand.Rand) {
	var reader sync.WaitGroup
	defer reader.Wait()
	reconnects := rand.New(rand.NewPCG(rng.Uint64(), 1))
	reader.Go(func() {
		a, name := conn.Agent(nameIn(s, reconnects.IntN(streamAgents))), fmt.Sprintf("reader-%d-%d", id, s.recorder.Next())
		for after := (hawser.StreamPosition{}); ctx.Err() == nil; pause(ctx, reconnects, 200*time.Millisecond) {
			reading, cancel := context.WithTimeout(ctx, time.Duration(reconnects.Int64N(int64(5*time.Second))))
			after, _ = s.follow(reading, id, name, a, after) // the next round resumes after any error
			cancel()
		}
	})
	for ; ctx.Err() == nil; pause(ctx, rng, 300*time.Millisecond) {
		owning, cancel := context.WithTimeout(ctx, time.Duration(rng.Int64N(int64(4*time.Second))))
		if name := nameIn(s, rng.IntN(streamAgents)); rng.IntN(2) == 0 {
			s.streamTurns(owning, id, conn, name, rng)
		} else {
			s.streamSteps(ctx, owning, id, conn.Agent(name), rng)
		}
		cancel()
	}
}

// follow records the events after a position, and returns the position of the last one.
func (s *Streams) follow(ctx context.Context, id int, reader string, a *client.Agent, after hawser.StreamPosition) (hawser.StreamPosition, error) {
	for e, err := range a.FollowStream(ctx, client.StreamAfter(after)) {
		if err != nil || e.Type == hawser.StreamEnd {
			return after, err
		}
		op := history.Op{
			Client: id, Kind: history.Streamed, Agent: a.ID().Name, To: reader, Number: e.Position.Number, Reason: e.Type.String(), Key: e.Step,
			Version: e.Version, Outcome: history.OK,
		}
		_ = json.Unmarshal(e.Value, &op.Value) // only chunks have a value, and the checker rejects a chunk without one
		s.recorder.Record(op)
		after = e.Position
	}
	return after, nil
}

func (s *Streams) newAttempt(id int) string { return fmt.Sprintf("a%d-%d", id, s.recorder.Next()) }

// streamTurns runs an agent whose steps stream a few chunks, and sometimes fail afterwards.
func (s *Streams) streamTurns(ctx context.Context, id int, conn *client.Client, name string, rng *rand.Rand) {
	drops := &dropRecorder{recorder: s.recorder}
	cfg := agent.Config[int]{
		Name: name, TTL: time.Second, Grace: 50 * time.Millisecond, StreamTTL: hawser.MaxStreamTTL, Logger: slog.New(drops),
		IsTransient: func(err error) bool { return errors.Is(err, errOnPurpose) },
	}
	_ = agent.Run(ctx, conn, cfg, func(ctx context.Context, t *agent.Turn[int]) error { // the checker examines the effects of any error
		attempt, chunks := s.newAttempt(id), 1+rng.IntN(5)
		drops.op.Store(&history.Op{Client: id, Kind: history.Dropped, Agent: name, Value: attempt, Outcome: history.OK})
		for i := range chunks {
			if err := t.Stream(ctx, check.Chunk(attempt, i, epochOf(t.Claim()))); err != nil {
				return err
			}
			pause(ctx, rng, 150*time.Millisecond)
		}
		if rng.IntN(5) == 0 {
			return errOnPurpose
		}
		t.With(client.Label(labelAttempt, attempt), client.Label(labelChunks, strconv.Itoa(chunks)))
		return nil
	})
}

// dropRecorder is a log handler that records each warning of [agent.Turn.Stream] about a full stream.
type dropRecorder struct {
	recorder *history.Recorder
	// op is the record for the current attempt.
	op atomic.Pointer[history.Op]
}

func (*dropRecorder) Enabled(_ context.Context, level slog.Level) bool {
	return level == slog.LevelWarn
}
func (d *dropRecorder) WithAttrs([]slog.Attr) slog.Handler { return d }
func (d *dropRecorder) WithGroup(string) slog.Handler      { return d }

func (d *dropRecorder) Handle(_ context.Context, r slog.Record) error {
	if strings.HasPrefix(r.Message, "the stream is full") {
		d.recorder.Record(*d.op.Load())
	}
	return nil
}

// streamSteps claims an agent until owning ends, and streams new attempts of two steps in parallel.
// After the release it writes once more with the old fence.
func (s *Streams) streamSteps(ctx, owning context.Context, id int, a *client.Agent, rng *rand.Rand) {
	claim, err := a.Claim(owning, client.TTL(time.Second))
	if err != nil {
		return
	}
	of := history.Op{Client: id, Kind: history.Stream, Agent: a.ID().Name, Epoch: epochOf(claim)}
	w := claim.StreamWriter(client.StreamOptions{TTL: hawser.MaxStreamTTL})
	for isWriting := true; isWriting && owning.Err() == nil; {
		isWriting = s.streamAttempts(owning, w, of, rng)
	}
	w.Close()
	releasing, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	if claim.Release(releasing) == nil {
		of.Deposed = true
		w = a.StreamWriter(client.StreamOptions{TTL: hawser.MaxStreamTTL, Fence: claim.Fence().Token})
		s.streamAttempts(releasing, w, of, rng)
		w.Close()
	}
}

// streamAttempts streams one attempt of each of two steps, and reports whether the cluster has
// acknowledged them.
func (s *Streams) streamAttempts(ctx context.Context, w *client.StreamWriter, of history.Op, rng *rand.Rand) bool {
	of.Values, of.Number = []string{s.newAttempt(of.Client), s.newAttempt(of.Client)}, 1+rng.Uint64N(4)
	op := s.recorder.Begin(of)
	defer s.recorder.End(op)
	var err error
	for i := range int(of.Number) {
		for step, attempt := range of.Values {
			value := json.RawMessage(strconv.Quote(check.Chunk(attempt, i, of.Epoch)))
			err = errors.Join(err, w.Append(ctx, hawser.StreamEntry{Step: fmt.Sprint("step-", step), Attempt: attempt, Values: []json.RawMessage{value}}))
		}
		pause(ctx, rng, 150*time.Millisecond)
	}
	if err = errors.Join(err, w.Flush(ctx)); err == nil {
		op.Outcome = history.OK
	}
	return err == nil
}

// Finish implements Finisher. It ends each stream, and records its events and the agent's versions.
func (s *Streams) Finish(ctx context.Context, conn *client.Client) error {
	for i := range streamAgents {
		a := conn.Agent(nameIn(s, i))
		if _, err := a.Save(ctx, nil, client.Overwrite(), client.Force(), client.Finish()); err != nil {
			return err
		}
		if _, err := s.follow(ctx, Harness, check.FinalReader, a, hawser.StreamPosition{}); err != nil {
			return err
		}
		for v, err := range a.Versions(ctx) {
			if err != nil {
				return err
			}
			if chunks, err := strconv.ParseUint(v.Labels[labelChunks], 10, 64); err == nil {
				s.recorder.Record(history.Op{
					Client: Harness, Kind: history.Turn, Agent: a.ID().Name, Version: v.Number, Value: v.Labels[labelAttempt], Number: chunks, Outcome: history.OK,
				})
			}
		}
	}
	return nil
}

// Check implements Workload.
func (*Streams) Check(ops []history.Op, _ check.Final) []check.Verdict {
	return []check.Verdict{check.Streams(ops)}
}
