// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"reflect"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// diary is a state with values that a save changes or omits.
type diary struct {
	Entries []diaryEntry
	Current *diaryEntry
	Scratch int `json:"-"`
}

type diaryEntry struct {
	Text  string
	At    time.Time
	Tags  []string `json:",omitempty"`
	Extra map[string]any
	Seen  bool `json:"-"`
}

func newDiary() *diary {
	d := &diary{}
	for _, line := range conversation(20 << 10) {
		d.Entries = append(d.Entries, diaryEntry{Text: line, Extra: map[string]any{"n": 0}})
	}
	return d
}

func (d *diary) edit(rng *rand.Rand) {
	e := &d.Entries[rng.IntN(3)]
	e.Extra["n"] = rng.Int()
	e.Seen = true
	e.At = time.Now()
	e.Tags = make([]string, rng.IntN(2))
	d.Current = e
	d.Scratch++
	d.Entries = append(d.Entries[rng.IntN(2):], diaryEntry{Text: fmt.Sprint(rng.Int()), Extra: map[string]any{}})
}

// serveState serves the prefix "chat" until the test ends or stop is called.
func serveState[S any](t testing.TB, c *client.Client, s agent.Service[S], step agent.Step[S]) (stop func()) {
	t.Helper()
	s.Prefix = "chat"
	s.Config.Logger = slog.New(slog.DiscardHandler)
	s.OnError = func(name string, err error) { t.Errorf("%s has failed: %v", name, err) }
	ctx, cancel := context.WithCancel(t.Context())
	var worker sync.WaitGroup
	worker.Go(func() {
		if err := agent.Serve(ctx, c, s, step); err != nil {
			t.Error(err)
		}
	})
	stop = func() {
		cancel()
		worker.Wait()
	}
	t.Cleanup(stop)
	return stop
}

// Claim: each step and each vote gets the state that Load returns, whatever earlier steps did to their states, even
// after their end. A rollback, a manual save and a deploy reach the worker.
func TestServe_KeptStateEqualsLoadedState(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		const name = "chat/diary"
		rng := rand.New(rand.NewPCG(testutil.Seed(t), 0))
		nodes := simtest.StartCluster(t, 1, simtest.InMemory)
		worker, operator := nodes.Client(), dial(t, nodes)
		first, err := client.SaveJSON(t.Context(), operator.Agent(name), newDiary(), client.Schema("0"))
		if err != nil {
			t.Fatal(err)
		}
		var mu sync.Mutex // guards rng, want, retained and calls
		var want, retained *diary
		calls := 0
		visit := func(state *diary) {
			mu.Lock()
			defer mu.Unlock()
			if !reflect.DeepEqual(state, want) {
				t.Errorf("call %d got a state that differs from the loaded one", calls)
			}
			calls++
			state.edit(rng)
			retained = state
		}
		step := func(ctx context.Context, turn *agent.Turn[diary]) error {
			visit(turn.State)
			_, err := turn.Message(ctx)
			return err
		}
		s := agent.Service[diary]{Config: agent.Config[diary]{Schema: "0", Check: func(d *diary) error {
			d.Entries[0].Text += "checked" // a check that changes the state must not change the kept one
			return nil
		}}}
		s.Config.Participant.Prepare = func(_ context.Context, d *diary, _ client.TxnRequest) (*diary, error) {
			visit(d)
			return d, nil
		}
		stop := serveState(t, worker, s, step)
		const turns = 30
		for i := range turns {
			mu.Lock()
			if retained != nil {
				retained.edit(rng)
			}
			isVote := rng.IntN(3) == 0
			mu.Unlock()
			switch i % 10 {
			case 3:
				_, err = operator.Agent(name).Rollback(t.Context(), first.Number, client.Overwrite(), client.Force())
			case 5:
				_, err = client.SaveJSON(t.Context(), operator.Agent(name), newDiary(), client.Schema(s.Config.Schema), client.Overwrite(), client.Force())
			case 8:
				stop()
				s.Config.Migrations = append(s.Config.Migrations, agent.Migration{From: s.Config.Schema, To: fmt.Sprint(i), Migrate: dropFirstEntry})
				s.Config.Schema = fmt.Sprint(i)
				stop = serveState(t, worker, s, step)
			}
			if err != nil {
				t.Fatal(err)
			}
			loaded, err := s.Load(t.Context(), operator, name)
			if err != nil {
				t.Fatal(err)
			}
			mu.Lock()
			want = loaded
			mu.Unlock()
			if isVote {
				commitAll(t, operator, name)
			} else {
				post(t, operator, name, "hello")
			}
			time.Sleep(time.Second)
			synctest.Wait() // orders the worker's save before the next write to the retained state
		}
		stop()
		if calls != turns {
			t.Errorf("got %d steps and votes, want %d", calls, turns)
		}
	})
}

func dropFirstEntry(data []byte) ([]byte, error) {
	var d diary
	if err := json.Unmarshal(data, &d); err != nil {
		return nil, err
	}
	d.Entries = d.Entries[1:]
	return json.Marshal(d)
}
