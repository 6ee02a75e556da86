// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// account is an agent with 100 credits, and a client whose warnings are recorded.
type account struct {
	t      *testing.T
	client *client.Client
	handle *client.Agent

	mu       sync.Mutex
	warnings []string // guarded by mu
}

func withAccount(t *testing.T, test func(t *testing.T, a *account)) {
	t.Helper()
	simtest.Run(t, func(t *testing.T) {
		a := &account{t: t}
		logger := slog.New(slog.NewTextHandler(a, &slog.HandlerOptions{Level: slog.LevelWarn}))
		c, err := simtest.Client(client.Config{Endpoints: []string{simtest.StartCluster(t, 1).Endpoint(0)}, Logger: logger})
		a.must(c, err)
		t.Cleanup(func() { _ = c.Close() })
		a.client, a.handle = c, c.Agent("bob")
		a.overwrite(100)
		test(t, a)
	})
}

func (a *account) Write(line []byte) (int, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.warnings = append(a.warnings, string(line))
	return len(line), nil
}

func (a *account) must(_ any, err error) {
	a.t.Helper()
	if err != nil {
		a.t.Fatal(err)
	}
}

// overwrite saves through another handle.
func (a *account) overwrite(credits int, opts ...client.SaveOption) {
	a.must(client.SaveJSON(a.t.Context(), a.client.Agent("bob"), credits, append(opts, client.Overwrite())...))
}

// background runs f until the test ends.
func (a *account) background(f func(context.Context) error) {
	var group sync.WaitGroup
	group.Go(func() { _ = f(a.t.Context()) })
	a.t.Cleanup(group.Wait)
}

func (a *account) participate(p client.Participant) {
	a.background(func(ctx context.Context) error { return a.handle.Participate(ctx, p) })
}

// deposit restores through the program's handle and adds 30 credits, unless the payload is "no".
func (a *account) deposit(ctx context.Context, req client.TxnRequest) ([]byte, error) {
	credits, err := client.RestoreJSON[int](ctx, a.handle)
	if string(req.Payload) == "no" {
		return nil, client.VoteNo("no")
	}
	return fmt.Append(nil, credits+30), err
}

// transact runs a transaction, and waits in virtual time until the participant has its outcome.
func (a *account) transact(payload string) {
	a.t.Helper()
	_, err := a.client.Transact(a.t.Context(), client.Txn{Participants: []client.TxnTask{{Agent: "bob", Payload: []byte(payload)}}})
	if (err != nil) != (payload == "no") {
		a.t.Fatalf("transaction %q: %v", payload, err)
	}
	time.Sleep(time.Second)
}

// check compares the balance, and expects no warning.
func (a *account) check(credits int) {
	a.t.Helper()
	if got, err := client.RestoreJSON[int](a.t.Context(), a.client.Agent("bob")); got != credits {
		a.t.Errorf("got %d credits (%v), want %d", got, err, credits)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.warnings) > 0 {
		a.t.Errorf("got the warnings %q, want none", a.warnings)
	}
}

func ignoreCommit(context.Context, hawser.TxnID, uint64) error { return nil }

// Claim: a save from a load before a transaction conflicts, even if a later Prepare has restored
// the transaction's version through the same handle.
func TestHandle_SaveConflictsWithATransaction(t *testing.T) {
	for name, p := range map[string]client.Participant{"plain": {}, "Commit": {Commit: ignoreCommit}} {
		t.Run(name, func(t *testing.T) {
			withAccount(t, func(t *testing.T, a *account) {
				p.Prepare = a.deposit
				a.participate(p)
				a.must(a.handle.Restore(t.Context()))
				for _, payload := range []string{"yes", "no"} {
					a.transact(payload)
					if _, err := client.SaveJSON(t.Context(), a.handle, 101); !errors.Is(err, hawser.ErrConflict) {
						t.Fatalf("after %q: got %v, want a conflict", payload, err)
					}
				}
				a.must(a.handle.Restore(t.Context()))
				a.must(client.SaveJSON(t.Context(), a.handle, 131))
				a.check(131)
			})
		})
	}
}

// Claim: whichever context a callback uses, its restores and saves do not let an older load erase a commit.
func TestHandle_CallbacksHideNoTransaction(t *testing.T) {
	for _, c := range []struct{ outerContext, saves bool }{{true, false}, {false, true}, {true, true}} {
		withAccount(t, func(t *testing.T, a *account) {
			a.participate(client.Participant{Prepare: a.deposit, Commit: func(ctx context.Context, _ hawser.TxnID, _ uint64) error { //nolint:contextcheck // the outer context is under test
				if c.outerContext {
					ctx = t.Context()
				}
				cp, err := a.handle.Restore(ctx)
				for i := 0; i < 2 && c.saves && err == nil; i++ {
					_, err = a.handle.Save(ctx, cp.State)
				}
				return err
			}})
			a.must(a.handle.Restore(t.Context()))
			a.transact("yes")
			if _, err := client.SaveJSON(t.Context(), a.handle, 101); !errors.Is(err, hawser.ErrConflict) {
				t.Errorf("%+v: got %v, want a conflict", c, err)
			}
			a.check(130)
		})
	}
}

// Claim: a callback can save on top of its own restore.
func TestHandle_CallbackSavesAfterItsRestore(t *testing.T) {
	withAccount(t, func(_ *testing.T, a *account) {
		a.participate(client.Participant{Prepare: func(ctx context.Context, req client.TxnRequest) ([]byte, error) {
			next, err := a.deposit(ctx, req)
			if err == nil {
				_, err = a.handle.Save(ctx, next)
			}
			return nil, err
		}})
		a.transact("yes")
		a.check(130)
	})
}

// Claim: a program that follows transactions in Commit can save on top of them with ExpectVersion.
func TestHandle_ExpectsTheVersionOfACommit(t *testing.T) {
	withAccount(t, func(t *testing.T, a *account) {
		a.participate(client.Participant{Prepare: a.deposit, Commit: ignoreCommit})
		a.transact("yes")
		a.must(client.SaveJSON(t.Context(), a.handle, 131, client.ExpectVersion(aged.Version(2))))
		a.must(client.SaveJSON(t.Context(), a.handle, 132))
		a.check(132)
	})
}

// Claim: Run saves after a transaction without a conflict or a warning.
func TestHandle_RunIsSilent(t *testing.T) {
	withAccount(t, func(t *testing.T, a *account) {
		cfg := agent.Config[int]{Name: "bob", Logger: slog.New(slog.DiscardHandler)}
		cfg.Participant.Prepare = func(_ context.Context, credits *int, _ client.TxnRequest) (*int, error) {
			return new(*credits + 30), nil
		}
		a.must(nil, agent.Run(t.Context(), a.client, cfg, func(ctx context.Context, turn *agent.Turn[int]) error {
			a.must(a.client.Transact(ctx, client.Txn{Participants: []client.TxnTask{{Agent: "bob"}}}))
			*turn.State++
			return agent.Done
		}))
		a.check(131)
	})
}

// play runs a script of calls, and returns the error of the last one. "other" is a save of another writer.
func (a *account) play(script string) (err error) {
	a.t.Helper()
	var own *client.Claim
	ctx := a.t.Context()
	steps := map[string]func(){
		"load":           func() { _, err = a.handle.Restore(ctx) },
		"miss":           func() { _, _ = a.handle.Restore(ctx) },
		"other":          func() { a.overwrite(130, client.Force()) },
		"other-delete":   func() { err = a.client.Agent("bob").Delete(ctx) },
		"schema":         func() { a.overwrite(130, client.Schema("cents")) },
		"claim":          func() { own, err = a.handle.Claim(ctx) },
		"release":        func() { err = own.Release(ctx) },
		"undelete":       func() { _, err = a.handle.Undelete(ctx) },
		"save":           func() { _, err = own.SaveJSON(ctx, 1) },
		"overwrite":      func() { _, err = own.SaveJSON(ctx, 1, client.Overwrite()) },
		"save-no-schema": func() { _, err = own.SaveJSON(ctx, 1, client.Schema("")) },
		"save-all":       func() { _, err = a.client.SaveAll(ctx, client.SaveOf(own, []byte("1"))) },
	}
	for step := range strings.FieldsSeq(script) {
		a.must(nil, err)
		steps[step]()
	}
	return err
}

// Claim: neither a claim nor an undelete lets a save erase a version that the program has not loaded.
func TestHandle_SaveConflictsAfterAClaim(t *testing.T) {
	for _, script := range []string{
		"load other claim save",
		"load other claim save-all",
		"load other claim release claim save",
		"claim save release other claim save",
		"other-delete miss other claim save",
		"load other other-delete undelete claim save",
	} {
		t.Run(script, func(t *testing.T) {
			withAccount(t, func(t *testing.T, a *account) {
				if err := a.play(script); !errors.Is(err, hawser.ErrConflict) {
					t.Errorf("got %v, want a conflict", err)
				}
				a.check(130)
			})
		})
	}
}

// Claim: a save under a claim succeeds if the handle is current or has no state. It keeps a schema that
// the handle has restored.
func TestHandle_SavesAfterAClaim(t *testing.T) {
	for script, schema := range map[string]string{
		"load other claim load save":               "",
		"load other claim overwrite":               "",
		"load claim save":                          "",
		"other claim save":                         "",
		"claim release other claim save":           "",
		"claim save release claim save":            "",
		"schema load other-delete claim miss save": "",
		"schema claim save":                        "",
		"schema load claim save save":              "cents",
		"schema claim load save-all":               "cents",
		"schema claim load save-no-schema save":    "",
	} {
		t.Run(script, func(t *testing.T) {
			withAccount(t, func(t *testing.T, a *account) {
				a.must(nil, a.play(script))
				a.check(1)
				if got := a.head().Schema; got != schema {
					t.Errorf("got the schema %q, want %q", got, schema)
				}
			})
		})
	}
}

func (a *account) head() hawser.Version {
	a.t.Helper()
	v, err := a.handle.ShowVersion(a.t.Context(), 0)
	a.must(v, err)
	return v
}

// Claim: a program's save or vote keeps the wake time and no other label. A save with labels, a save under
// a claim from the queue, and a save of Run remove the wake time.
func TestHandle_KeepsTheWakeTime(t *testing.T) {
	play := func(script string) func(*account) { return func(a *account) { a.must(nil, a.play(script)) } }
	for name, tt := range map[string]struct {
		save   func(a *account)
		isKept bool
	}{
		"save":           {play("load claim save save"), true},
		"save all":       {play("claim load save-all"), true},
		"without a load": {play("claim save"), true},
		"vote": {func(a *account) {
			a.participate(client.Participant{Prepare: a.deposit})
			a.transact("yes")
		}, true},
		"empty labels": {func(a *account) {
			a.must(a.handle.Restore(a.t.Context()))
			a.must(a.handle.Save(a.t.Context(), nil, client.Labels(nil)))
		}, false},
		"due claim": {func(a *account) {
			due, err := a.client.ClaimDue(a.t.Context(), client.DueRequest{Prefix: "bob", Topics: []client.Topic{{Name: "mail", Max: 1}}, Max: 1, TTL: time.Minute, Wait: time.Minute})
			a.must(due, err)
			a.must(due[0].Save(a.t.Context(), nil))
		}, false},
		"run": {func(a *account) {
			ctx, stop := context.WithCancel(a.t.Context())
			defer stop()
			_ = agent.Run(ctx, a.client, agent.Config[int]{Name: "bob"}, func(ctx context.Context, t *agent.Turn[int]) error {
				defer stop()
				*t.State++
				_, err := t.Save(ctx)
				return err
			})
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			withAccount(t, func(t *testing.T, a *account) {
				a.overwrite(100, client.WakeAt("bob", time.Time{}), client.Label(hawser.LabelTopic, "mail"), client.Label("step", "1"))
				want := a.head().Labels
				delete(want, "step")
				if !tt.isKept {
					clear(want)
				}
				tt.save(a)
				if got := a.head().Labels; !maps.Equal(got, want) {
					t.Errorf("got the labels %v, want %v", got, want)
				}
			})
		})
	}
}

// Claim: the vote of a participant without a schema keeps the agent's schema.
func TestHandle_VoteKeepsTheSchema(t *testing.T) {
	withAccount(t, func(t *testing.T, a *account) {
		a.overwrite(100, client.Schema("cents"))
		a.participate(client.Participant{Prepare: a.deposit})
		a.transact("yes")
		a.check(130)
		if got := a.head().Schema; got != "cents" {
			t.Errorf("got the schema %q, want cents", got)
		}
	})
}

// Claim: the error of a timeout names the last error of Prepare.
func TestParticipate_ReportsTheLastFailure(t *testing.T) {
	withAccount(t, func(t *testing.T, a *account) {
		next := errors.New("no route")
		a.participate(client.Participant{Prepare: func(context.Context, client.TxnRequest) ([]byte, error) {
			err := next
			next = errors.New("the bank is down")
			return nil, err
		}})
		_, err := a.client.Transact(t.Context(), client.Txn{Participants: []client.TxnTask{{Agent: "bob"}}})
		if !errors.Is(err, hawser.ErrTxnAborted) || !strings.Contains(err.Error(), "the bank is down") {
			t.Errorf("got %v, want a timeout that names the last error", err)
		}
	})
}

// Claim: a participant that is still preparing an aborted attempt votes in the id's next attempt.
func TestParticipate_VotesInTheNextAttempt(t *testing.T) {
	withAccount(t, func(t *testing.T, a *account) {
		var slow sync.Once
		a.participate(client.Participant{Prepare: func(ctx context.Context, req client.TxnRequest) ([]byte, error) {
			slow.Do(func() { time.Sleep(10 * time.Second) })
			return a.deposit(ctx, req)
		}})
		txn := client.Txn{ID: "order", Once: true, Timeout: time.Second, Participants: []client.TxnTask{{Agent: "bob"}}}
		if _, err := a.client.Transact(t.Context(), txn); !errors.Is(err, hawser.ErrTxnAborted) {
			t.Fatalf("got %v, want a timeout", err)
		}
		txn.Timeout = time.Minute
		a.must(a.client.Transact(t.Context(), txn))
		a.check(130)
	})
}
