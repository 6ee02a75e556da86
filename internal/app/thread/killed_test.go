// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package thread_test

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/app/thread"
	"github.com/hawserdb/hawser/internal/layout"
)

// mortal is a context that ends after a number of steps. Each call of the client asks for the deadline.
type mortal struct {
	context.Context
	kill  context.CancelFunc
	steps atomic.Int64
}

func (m *mortal) Deadline() (time.Time, bool) {
	if m.steps.Add(-1) == 0 {
		m.kill()
	}
	return m.Context.Deadline()
}

// purgeFor purges the thread of an agent, but stops after a number of steps. It reports whether it has finished.
func (t chat) purgeFor(steps int, name string) bool {
	t.Helper()
	ctx := &mortal{}
	ctx.Context, ctx.kill = context.WithCancel(t.Context())
	defer ctx.kill()
	ctx.steps.Store(int64(steps))
	err := thread.DeleteWhole(ctx, t.c, name, thread.Condition{}, true, func() error { return t.c.Agent(name).Delete(ctx, client.Purge()) })
	if ctx.Err() == nil {
		t.must(err)
		return true
	}
	time.Sleep(time.Second) // calls that were already sent take effect
	return false
}

// Claim: wherever a purge is killed, the selection that has found the thread finds what is left of it.
func TestServed_KilledPurge(t *testing.T) {
	for _, selection := range []string{"tag of the record", "tag of the checkpoints", "orphans"} {
		t.Run(selection, func(t *testing.T) {
			runChat(t, func(t chat) {
				steps := 1
				for t.killAndRepeat(selection, steps) {
					steps += 9
				}
				if steps < 10 {
					t.Errorf("the purge was killed at only %d steps", steps)
				}
			})
		})
	}
}

// killAndRepeat stores a thread, purges it for a number of steps, and finishes the purge. It reports whether
// the first purge was killed.
func (t chat) killAndRepeat(selection string, steps int) bool {
	t.Helper()
	th, _ := t.serve(steps)
	left := func() []string { // a timer has no data of a person, and the server removes it
		members, err := thread.Members(t.Context(), t.c, th.Root())
		t.must(err)
		return slices.DeleteFunc(thread.Names(members), func(name string) bool { return thread.IsBelow(name, layout.Timers) })
	}
	name := th.Root()
	switch selection {
	case "tag of the checkpoints":
		name = th.Checkpoints()
	case "orphans":
		for i := range 24 { // more than a purge removes at once
			_, err := t.c.Agent(fmt.Sprintf("%s/%d-%d", layout.Crons, steps, i)).Save(t.Context(), []byte("{}"), client.Tags(th.Tag()))
			t.must(err)
		}
		t.must(t.c.Agent(name).Delete(t.Context(), client.Purge()))
	}
	isKilled := !t.purgeFor(steps, name)
	found := left()
	if selection == "orphans" {
		var err error
		found, err = thread.Orphans(t.Context(), t.c)
		t.must(err)
	}
	if slices.Contains(found, name) {
		t.remove(name, true)
	}
	if names := left(); len(names) > 0 {
		t.Fatalf("after a kill at step %d, repeating the purge leaves %q", steps, names)
	}
	return isKilled
}

// Claim: wherever the undelete of a session with a custom prefix is killed, its repeat restores the transcript.
func TestUndelete_Killed(t *testing.T) {
	runChat(t, func(t chat) {
		for steps, isKilled := 1, true; isKilled; steps++ {
			session := fmt.Sprintf("app/project/%d", steps)
			for _, name := range []string{session, session + "/subagents/1"} {
				_, err := t.c.Agent(name).Save(t.Context(), []byte("{}"), client.ContentType(layout.LinesType))
				t.must(err)
				t.must(t.c.Agent(name).Delete(t.Context()))
			}
			inner, kill := context.WithCancel(t.Context())
			ctx := &mortal{Context: inner, kill: kill}
			ctx.steps.Store(int64(steps))
			_, _ = thread.Undelete(ctx, t.c, t.c.Agent(session), false) // the repeat reports any other error
			isKilled = ctx.Err() != nil
			ctx.kill()
			time.Sleep(time.Second) // calls that were already sent take effect

			u, err := thread.Undelete(t.Context(), t.c, t.c.Agent(session), false)
			t.must(err)
			if missing := u.Missing(); len(missing) > 0 {
				t.Fatalf("after a kill at step %d, repeating the undelete leaves %q", steps, missing)
			}
		}
	})
}
