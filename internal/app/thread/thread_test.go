// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package thread_test

import (
	"errors"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/app/thread"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// chat is a cluster with the thread "t" and its subgraph "t/sub".
type chat struct {
	*testing.T
	c *client.Client
}

// runChat calls test after the turns "first" and "second", which are the thread's versions 1 and 2.
func runChat(t *testing.T, test func(t chat)) {
	t.Helper()
	simtest.Run(t, func(t *testing.T) {
		c := chat{t, simtest.Start(t)}
		c.turn("first")
		c.turn("second")
		test(c)
	})
}

func (t chat) must(err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (t chat) turn(state string) {
	t.Helper()
	for _, name := range []string{"t/sub", "t"} {
		_, err := t.c.Agent(name).Save(t.Context(), []byte(state), client.Overwrite(), client.ContentType(thread.ContentType))
		t.must(err)
	}
}

// want checks the state of an agent. An empty state means that the agent must not exist.
func (t chat) want(name, state string) {
	t.Helper()
	cp, err := t.c.Agent(name).Restore(t.Context())
	if string(cp.State) != state || err != nil && !errors.Is(err, hawser.ErrNotFound) {
		t.Errorf("%s has the state %q, want %q: %v", name, cp.State, state, err)
	}
}

func (t chat) delete() {
	t.Helper()
	t.must(thread.Delete(t.Context(), t.c, "t", thread.Condition{}, false, func() error { return t.c.Agent("t").Delete(t.Context()) }))
}

// If two callers start the same operation and one of them is rejected, the rejected caller does not
// undo the changes to the subgraphs.
func TestOperations_ConcurrentDuplicate(t *testing.T) {
	runChat(t, func(t chat) {
		ctx := t.Context()
		race := func(operation func(last func() error) error, last func() error) {
			t.Helper()
			if err := operation(func() error { t.must(operation(last)); return last() }); err == nil {
				t.Error("both callers succeeded")
			}
		}
		race(func(last func() error) error { return thread.Fork(ctx, t.c, "t", aged.Version(1), "copy", last) }, func() error {
			_, err := t.c.Agent("t").Fork(ctx, "copy", client.AtVersion(aged.Version(1)))
			return err
		})
		t.want("copy/sub", "first")
		race(func(last func() error) error {
			return thread.Rollback(ctx, t.c, "t", aged.Version(1), thread.Condition{}, last)
		}, func() error {
			_, err := t.c.Agent("t").Rollback(ctx, aged.Version(1), client.ExpectVersion(aged.Version(2)))
			return err
		})
		t.want("t/sub", "first")
		race(func(last func() error) error { return thread.Delete(ctx, t.c, "t", thread.Condition{}, false, last) }, func() error {
			return t.c.Agent("t").Delete(ctx)
		})
		t.want("t/sub", "")
	})
}

// A rollback that conflicts with an ordinary save restores the subgraphs.
func TestRollback_Conflict(t *testing.T) {
	runChat(t, func(t chat) {
		err := thread.Rollback(t.Context(), t.c, "t", aged.Version(1), thread.Condition{}, func() error {
			_, err := t.c.Agent("t").Save(t.Context(), []byte("third"), client.Overwrite(), client.ContentType(thread.ContentType))
			t.must(err)
			_, err = t.c.Agent("t").Rollback(t.Context(), aged.Version(1), client.ExpectVersion(aged.Version(2)))
			return err
		})
		if !errors.Is(err, hawser.ErrConflict) {
			t.Errorf("got %v, want a conflict", err)
		}
		t.want("t/sub", "second")
	})
}

// Retrying an unconditional rollback that has already succeeded does not undo what the thread's
// subgraphs have saved since.
func TestRollback_Retry(t *testing.T) {
	runChat(t, func(t chat) {
		a := t.c.Agent("t")
		id := hawser.RequestID{Nonce: hawser.NewNonce(), Kind: hawser.RequestRollback, Agent: a.ID(), Seen: aged.Version(2), Generation: t.c.Generation()}
		rollback := func() {
			t.must(thread.Rollback(t.Context(), t.c, "t", aged.Version(1), thread.Condition{Request: &id}, func() error {
				_, err := a.Rollback(t.Context(), aged.Version(1), client.WithRequestID(id))
				return err
			}))
		}
		rollback()
		t.want("t/sub", "first")
		t.turn("third")
		rollback()
		t.want("t", "third")
		t.want("t/sub", "third")
	})
}

// A deleted agent stays deleted if its purge is rejected.
func TestDelete_RejectedPurge(t *testing.T) {
	runChat(t, func(t chat) {
		t.delete()
		err := thread.Delete(t.Context(), t.c, "t", thread.Condition{}, true, func() error { return hawser.ErrPermissionDenied })
		if !errors.Is(err, hawser.ErrPermissionDenied) {
			t.Errorf("got %v, want the error of the purge", err)
		}
		t.want("t", "")
	})
}

// Undelete restores a thread's subgraphs, and leaves other agents below the thread deleted.
func TestUndelete_OnlySubgraphs(t *testing.T) {
	runChat(t, func(t chat) {
		notes := t.c.Agent("t/notes")
		_, err := notes.Save(t.Context(), []byte("notes"))
		t.must(err)
		t.must(notes.Delete(t.Context()))
		t.delete()
		_, err = thread.Undelete(t.Context(), t.c, t.c.Agent("t"), false)
		t.must(err)
		t.want("t/sub", "second")
		t.want("t/notes", "")
	})
}
