// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

type deskJob struct {
	ID     string          `json:"id"`
	Amount int             `json:"amount"`
	Done   bool            `json:"done"`
	Tags   map[string]bool `json:"tags"`
}

// desk is the state of testdata/held_references.json.
type desk struct {
	Credits  int                 `json:"credits"`
	Invoices map[string]*deskJob `json:"invoices"`
	Jobs     []*deskJob          `json:"jobs"`
	Current  *deskJob            `json:"current"`
}

func changeDesk(_ context.Context, d *desk, req client.TxnRequest) (*desk, error) {
	next := &deskJob{ID: "next", Tags: map[string]bool{}}
	map[string]func(){
		"pay":              func() { d.Credits -= 30 },
		"add invoice":      func() { d.Invoices["next"] = next },
		"raise rent":       func() { d.Invoices["rent"].Amount++ },
		"remove rent":      func() { delete(d.Invoices, "rent") },
		"append job":       func() { d.Jobs = append(d.Jobs, next) },
		"raise first job":  func() { d.Jobs[0].Amount++ },
		"remove first job": func() { d.Jobs = d.Jobs[1:] },
		"rotate jobs":      func() { slices.Reverse(d.Jobs) },
		"replace current":  func() { d.Current = next },
	}[string(req.Payload)]()
	return d, nil
}

// hold takes a part of the state, and returns a function that marks it.
func (d *desk) hold(part string) (mark func()) {
	old := *d
	rent := d.Invoices["rent"]
	first := d.Jobs[0]
	return map[string]func(){
		"nothing":           func() {},
		"credits":           func() { d.Credits = old.Credits - 1 },
		"rent":              func() { rent.Done = true },
		"invoices":          func() { old.Invoices["new"] = &deskJob{ID: "new", Done: true} },
		"first job":         func() { first.Done = true },
		"tags of first job": func() { first.Tags["done"] = true },
		"current":           func() { old.Current.Done = true },
		"tags of current":   func() { old.Current.Tags["done"] = true },
		"first job as invoice": func() {
			first.Done = true
			d.Invoices["job"] = first
		},
	}[part]
}

func (d *desk) marked() (ids []string) {
	for _, j := range slices.Concat(slices.Collect(maps.Values(d.Invoices)), d.Jobs, []*deskJob{d.Current}) {
		if j.Done || j.Tags["done"] {
			ids = append(ids, j.ID)
		}
	}
	return ids
}

type heldResult struct {
	Marked   []string
	Conflict string
}

type heldCase struct {
	Name, Holds string
	Commits     []string
	Want        heldResult
	Go          *heldResult
}

// Claim: a write through a reference from before a wait is saved, or the step is repeated because of a
// conflict at that path.
func TestTurn_HeldReferences(t *testing.T) {
	data, err := os.ReadFile("testdata/held_references.json")
	if err != nil {
		t.Fatal(err)
	}
	var table struct {
		Start json.RawMessage
		Cases []heldCase
	}
	if err := json.Unmarshal(data, &table); err != nil {
		t.Fatal(err)
	}
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 1, simtest.InMemory).Client()
		for i, each := range table.Cases {
			name := fmt.Sprint("desk", i)
			if _, err := client.SaveJSON(t.Context(), c.Agent(name), table.Start); err != nil {
				t.Fatal(err)
			}
			each.check(t, c, name)
		}
	})
}

func (h heldCase) check(t *testing.T, c *client.Client, name string) {
	t.Helper()
	var log logLines
	cfg := agent.Config[desk]{Name: name, Logger: slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))}
	cfg.Participant.Prepare = changeDesk
	outside := t.Context() // the commits do not belong to the step
	commit := func() error {
		for _, change := range h.Commits {
			if _, err := c.Transact(outside, client.Txn{Participants: ask(name, change)}); err != nil {
				return err
			}
		}
		return nil
	}
	attempts := 0
	err := agent.Run(t.Context(), c, cfg, func(ctx context.Context, turn *agent.Turn[desk]) error {
		attempts++
		if attempts > 1 {
			return agent.Done
		}
		mark := turn.State.hold(h.Holds)
		if err := turn.Wait(ctx, func(context.Context) error { return onGoroutine(commit) }); err != nil {
			return err
		}
		mark()
		return agent.Done
	})
	if err != nil {
		t.Fatal(err)
	}
	stored, err := client.RestoreJSON[desk](t.Context(), c.Agent(name))
	if err != nil {
		t.Fatal(err)
	}
	want := h.Want
	if h.Go != nil {
		want = *h.Go
	}
	if got := stored.marked(); !slices.Equal(got, want.Marked) {
		t.Errorf("%s: marked %v, want %v", h.Name, got, want.Marked)
	}
	if log.has("WARN", "") {
		t.Errorf("%s: want no warning, got:\n%s", h.Name, &log.text)
	}
	if isRepeated := attempts > 1; isRepeated != (want.Conflict != "") {
		t.Errorf("%s: got %d attempts, want the conflict %q", h.Name, attempts, want.Conflict)
	}
	if want.Conflict != "" && !log.has("after a conflict", "field="+want.Conflict+"\n") {
		t.Errorf("%s: want a conflict at %s, got:\n%s", h.Name, want.Conflict, &log.text)
	}
}

// sortedJobs decodes to another order than it has encoded.
type sortedJobs []*deskJob

func (s *sortedJobs) UnmarshalJSON(data []byte) error {
	err := json.Unmarshal(data, (*[]*deskJob)(s))
	slices.SortFunc(*s, func(a, b *deskJob) int { return strings.Compare(a.ID, b.ID) })
	return err
}

// Claim: keeping the step's parts never alters a commit, even if a decoder reorders them.
func TestTurn_WaitWithReorderingDecoder(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 1, simtest.InMemory).Client()
		cfg := agent.Config[sortedJobs]{Name: "a", Logger: slog.New(slog.DiscardHandler)}
		cfg.New = func() *sortedJobs { return &sortedJobs{{ID: "b"}, {ID: "a"}} }
		cfg.Participant.Prepare = func(_ context.Context, s *sortedJobs, _ client.TxnRequest) (*sortedJobs, error) {
			return new((*s)[1:]), nil
		}
		err := agent.Run(t.Context(), c, cfg, func(ctx context.Context, turn *agent.Turn[sortedJobs]) error {
			if err := transactWith(ctx, c, "a", ""); err != nil {
				return err
			}
			if got := (*turn.State)[0].ID; got != "b" {
				t.Errorf("job %s is left, want b", got)
			}
			return agent.Done
		})
		if err != nil {
			t.Fatal(err)
		}
	})
}
