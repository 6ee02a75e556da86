// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package leader

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
)

// node fakes a node's proposer. It reports the term, and either rejects commands or blocks them
// until their context is done.
type node struct {
	sync.Mutex

	term    uint64
	changed chan struct{}
	refuses bool
}

func (n *node) lead(term uint64) {
	n.Lock()
	defer n.Unlock()
	n.term = term
	close(n.changed)
	n.changed = make(chan struct{})
}

func (n *node) await(ctx context.Context, known uint64) uint64 {
	for {
		n.Lock()
		term, changed := n.term, n.changed
		n.Unlock()
		if term != known {
			return term
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return 0
		}
	}
}

func (n *node) submit(ctx context.Context, _ fsm.Command) (fsm.Result, error) {
	if n.refuses {
		return fsm.Result{Err: hawser.ErrRefused}, nil
	}
	<-ctx.Done()
	return fsm.Result{}, ctx.Err()
}

func (n *node) start(jobs Jobs) *Runner {
	n.changed = make(chan struct{})
	return Start(Config{Await: n.await, Submit: n.submit, Now: time.Now, Logger: slog.New(slog.DiscardHandler)}, jobs)
}

// Claim: a job runs once per term while its node leads, and receives the term number. Stepping
// down, a new term and Close each interrupt it, even during a command. No job starts before all
// jobs of the previous term have returned.
func TestRunner_JobsEndWithTheTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		var told []string
		tell := func(what string, term uint64) {
			mu.Lock()
			defer mu.Unlock()
			told = append(told, fmt.Sprint(what, " ", term))
		}
		n := &node{}
		r := n.start(Jobs{
			"works": func(ctx context.Context, term Term) {
				tell("begins", term.Number)
				if _, err := term.Submit(ctx, &fsm.CheckDigest{}); !errors.Is(err, context.Canceled) {
					t.Errorf("the command ended with %v", err)
				}
				tell("ends", term.Number)
			},
			"is slow": func(ctx context.Context, term Term) {
				<-ctx.Done()
				time.Sleep(time.Second)
				tell("is late", term.Number)
			},
		})
		for _, step := range []struct {
			term uint64
			want []string
		}{
			{0, nil},
			{5, []string{"begins 5"}},
			{0, []string{"begins 5", "ends 5", "is late 5"}},
			{7, []string{"begins 7"}},
			{8, []string{"begins 7", "ends 7", "is late 7", "begins 8"}},
		} {
			n.lead(step.term)
			time.Sleep(2 * time.Second)
			mu.Lock()
			if !slices.Equal(told, step.want) {
				t.Errorf("term %d: %q, want %q", step.term, told, step.want)
			}
			if step.term == 0 || step.term == 8 {
				told = nil
			}
			mu.Unlock()
		}
		r.Close()
		if want := []string{"ends 8", "is late 8"}; !slices.Equal(told, want) {
			t.Errorf("after Close: %q, want %q", told, want)
		}
	})
}

// Claim: an unanswered command times out after 5 s, and a rejection by the state machine is an
// error.
func TestTerm_Submit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &node{}
		r := n.start(Jobs{"works": func(ctx context.Context, term Term) {
			begin := time.Now()
			if _, err := term.Submit(ctx, &fsm.CheckDigest{}); !errors.Is(err, context.DeadlineExceeded) || time.Since(begin) != submitTimeout {
				t.Errorf("%v after %s", err, time.Since(begin))
			}
			n.refuses = true
			if _, err := term.Submit(ctx, &fsm.CheckDigest{}); !errors.Is(err, hawser.ErrRefused) {
				t.Errorf("a refusal gives %v", err)
			}
		}})
		defer r.Close()
		n.lead(1)
		time.Sleep(2 * submitTimeout)
	})
}
