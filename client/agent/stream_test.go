// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/hawsertest"
)

// streamedEvents returns an agent's stream up to its end, as a list such as `turn-1="a" reset:turn-1`.
func streamedEvents(t *testing.T, c *client.Client, name string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var got []string
	for e, err := range c.Agent(name).FollowStream(ctx) {
		switch {
		case err != nil:
			t.Fatalf("after %v: %v", got, err)
		case e.Type == hawser.StreamChunk:
			got = append(got, fmt.Sprintf("%s=%s", e.Step, e.Value))
		default:
			got = append(got, fmt.Sprintf("%s:%s%s", e.Type, e.Step, e.Reason))
		}
	}
	return strings.Join(got, " ")
}

// Claim: if a step is repeated, the chunks that it streamed are withdrawn. Chunks that were
// streamed before a save, or by an effect whose outcome was recorded, are kept. A step that streams
// is saved at once, regardless of Config.Every.
func TestStream_RepeatedStep(t *testing.T) {
	c := hawsertest.Start(t)
	errOutage, attempts := errors.New("outage"), 0
	cfg := agent.Config[int]{Name: "chat", Every: 100, IsTransient: func(err error) bool { return errors.Is(err, errOutage) }}
	err := agent.Run(t.Context(), c, cfg, func(ctx context.Context, turn *agent.Turn[int]) error {
		switch *turn.State++; *turn.State {
		case 1:
			return turn.Stream(ctx, "a")
		case 2:
			err := turn.Stream(ctx, "b")
			_, saveErr := turn.Save(ctx)
			return errors.Join(err, saveErr, turn.Stream(ctx, "c"))
		}
		_, err := turn.Effect(ctx, "model", hawser.OnUnknownRetry, func(ctx context.Context, _ string) ([]byte, error) { return nil, turn.Stream(ctx, "d") })
		if attempts++; err == nil {
			err = turn.Stream(ctx, attempts)
		}
		if attempts == 1 {
			return errors.Join(err, errOutage)
		}
		return errors.Join(err, agent.Done)
	})
	const want = `turn-1="a" commit:turn-1 turn-2="b" commit:turn-2 turn-3="c" commit:turn-3 model="d" commit:model ` +
		`turn-4=1 reset:turn-4 turn-5=2 commit:turn-5 end:finished`
	if got := streamedEvents(t, c, "chat"); err != nil || got != want {
		t.Errorf("Run returned %v, and the stream is\n%s, want\n%s", err, got, want)
	}
}

// Claim: a served agent can stream more than one append holds. An invalid value fails only its own
// call, and a turn cannot stream after its step.
func TestStream_LargeOutput(t *testing.T) {
	c := hawsertest.Start(t)
	ctx, stop := context.WithTimeout(t.Context(), 2*time.Minute)
	defer stop()
	if _, err := c.Agent("chat/a").Save(ctx, nil, client.WakeAt("chat", time.Time{})); err != nil {
		t.Fatal(err)
	}
	const chunks = 30_000
	turns, served := make(chan *agent.Turn[int], 1), make(chan error, 1)
	go func() {
		served <- agent.Serve(ctx, c, agent.Service[int]{Prefix: "chat"}, func(ctx context.Context, turn *agent.Turn[int]) error {
			if !errors.Is(turn.Stream(ctx, strings.Repeat("x", hawser.MaxStreamValue)), hawser.ErrTooLarge) || !errors.Is(turn.Stream(ctx, stop), hawser.ErrInvalid) {
				t.Error("an invalid value was accepted")
			}
			for i := range chunks {
				if err := turn.Stream(ctx, i); err != nil {
					return err
				}
			}
			turns <- turn
			return agent.Done
		})
	}()
	next := 0
	for e, err := range c.Agent("chat/a").FollowStream(ctx) {
		if err != nil || e.Type == hawser.StreamReset || e.Type == hawser.StreamChunk && string(e.Value) != fmt.Sprint(next) {
			t.Fatalf("event %d: %+v, %v", next, e, err)
		}
		next++
	}
	if err := (<-turns).Stream(ctx, "late"); next != chunks+2 || !errors.Is(err, hawser.ErrInvalid) {
		t.Errorf("got %d events, and a late chunk returned %v", next, err)
	}
	stop()
	if err := <-served; err != nil {
		t.Error(err)
	}
}

// Claim: the cluster rejects stream chunks from an agent's former owner. A reader can resume the
// stream after a given position.
func TestStream_FormerOwner(t *testing.T) {
	c, ctx := hawsertest.Start(t), t.Context()
	claim, err := c.Agent("a").Claim(ctx)
	if err != nil {
		t.Fatal(err)
	}
	write := func() error {
		w := c.Agent("a").StreamWriter(client.StreamOptions{Fence: claim.Fence().Token})
		defer w.Close()
		return errors.Join(w.Append(ctx, hawser.StreamEntry{Attempt: "1", Values: []json.RawMessage{[]byte("1")}}), w.Flush(ctx))
	}
	if err := errors.Join(write(), claim.Release(ctx)); err != nil {
		t.Fatal(err)
	}
	if err := write(); !errors.Is(err, hawser.ErrFenced) {
		t.Errorf("the former owner got %v", err)
	}
	var after hawser.StreamPosition
	for _, want := range []hawser.StreamEventType{hawser.StreamChunk, hawser.StreamReset} {
		for e, err := range c.Agent("a").FollowStream(ctx, client.StreamAfter(after)) {
			if after = e.Position; err != nil || e.Type != want {
				t.Fatalf("got %+v, %v, want a %s", e, err, want)
			}
			break
		}
	}
	if signed, err := c.Agent("a").SignStream(ctx, 0); err != nil || !strings.HasPrefix(signed.Path, "/v1/streams/a?signature=") {
		t.Errorf("got %+v, %v", signed, err)
	}
}

// Claim: a character that is split across strings arrives whole, also across a save and beside an
// effect. An incomplete character at the end of a step or an effect becomes U+FFFD.
func TestStream_SplitCharacter(t *testing.T) {
	c := hawsertest.Start(t)
	const face = "😀"
	err := agent.Run(t.Context(), c, agent.Config[int]{Name: "chat"}, func(ctx context.Context, turn *agent.Turn[int]) error {
		err := errors.Join(turn.Stream(ctx, "a"+face[:1]), turn.Stream(ctx, face[1:3]), turn.Stream(ctx, 1))
		_, effectErr := turn.Effect(ctx, "model", hawser.OnUnknownRetry, func(ctx context.Context, _ string) ([]byte, error) {
			return nil, errors.Join(turn.Stream(ctx, "b"+"é"[:1]), turn.Stream(ctx, "é"[1:]+face[:2]))
		})
		_, saveErr := turn.Save(ctx)
		return errors.Join(err, effectErr, saveErr, turn.Stream(ctx, face[3:]+face[:3]), agent.Done)
	})
	const want = `turn-1="a" turn-1="" turn-1=1 model="b" model="é" model="` + "\ufffd" + `" commit:model commit:turn-1 ` +
		`turn-2="😀" turn-2="` + "\ufffd" + `" commit:turn-2 end:finished`
	if got := streamedEvents(t, c, "chat"); err != nil || got != want {
		t.Errorf("Run returned %v, and the stream is\n%s, want\n%s", err, got, want)
	}
}
