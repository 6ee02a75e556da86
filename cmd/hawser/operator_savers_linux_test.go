// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
)

// savers are agents that are saved all the time, while an operator works or things break.
type savers struct {
	writers []*counter
	calls   atomic.Int64
	failed  atomic.Int64
	// stop ends the saves and waits for the last one. The end of the test does it too.
	stop func()
}

// counter counts in the state of an agent: each save has the number after the last one.
type counter struct {
	agent *client.Agent

	mu sync.Mutex
	// acknowledged is the newest number that a save returned for.
	acknowledged int
	// lost is how many of them were missing when the agent was restored.
	lost int
}

func startSavers(t *testing.T, conn *client.Client) *savers {
	t.Helper()
	ctx, end := context.WithCancel(t.Context())
	var group sync.WaitGroup
	s := &savers{stop: func() { end(); group.Wait() }}
	t.Cleanup(s.stop)
	for i := range *operatorWriters {
		w := &counter{agent: conn.Agent(fmt.Sprintf("load/%d", i))}
		s.writers = append(s.writers, w)
		group.Go(func() { s.write(ctx, t, w) })
	}
	return s
}

// through does something, and waits until every agent is saved after it. It returns how many
// calls have failed meanwhile, and how many acknowledged saves are missing.
func (s *savers) through(t *testing.T, name string, do func()) (failed int64, lost int) {
	t.Helper()
	begin, calls, failedBefore, lostBefore := time.Now(), s.calls.Load(), s.failed.Load(), s.lost()
	do()
	s.awaitSaves(t)
	failed, lost = s.failed.Load()-failedBefore, s.lost()-lostBefore
	t.Logf("%-36s %8v %8d calls %4d failed %4d lost", name, time.Since(begin).Round(100*time.Millisecond), s.calls.Load()-calls, failed, lost)
	return failed, lost
}

// awaitSaves waits until every agent has a save that began after now.
func (s *savers) awaitSaves(t *testing.T) {
	t.Helper()
	for _, w := range s.writers {
		w.await(t, w.number()+2)
	}
}

func (s *savers) lost() (sum int) {
	for _, w := range s.writers {
		w.mu.Lock()
		sum += w.lost
		w.mu.Unlock()
	}
	return sum
}

// write saves an agent until ctx ends. Whatever a failed save did, it goes on from what is there.
func (s *savers) write(ctx context.Context, t *testing.T, w *counter) {
	t.Helper()
	next := 1
	for ctx.Err() == nil {
		_, err := w.agent.Save(ctx, []byte(strconv.Itoa(next)))
		if ctx.Err() != nil {
			return
		}
		s.calls.Add(1)
		if err == nil {
			w.mu.Lock()
			w.acknowledged = next
			w.mu.Unlock()
			next++
			continue
		}
		s.failed.Add(1)
		t.Logf("%s: %v", w.agent.ID(), err)
		for next = 0; next == 0 && ctx.Err() == nil; {
			next = w.resume(ctx)
		}
	}
}

// resume returns the number after the one that is stored, 0 if that is not known yet.
func (w *counter) resume(ctx context.Context) int {
	checkpoint, err := w.agent.Restore(ctx)
	if err != nil && !errors.Is(err, hawser.ErrNotFound) {
		return 0
	}
	number, _ := strconv.Atoi(string(checkpoint.State)) // 0 without a state
	w.mu.Lock()
	defer w.mu.Unlock()
	if number < w.acknowledged {
		w.lost += w.acknowledged - number
		w.acknowledged = number
	}
	return number + 1
}

func (w *counter) number() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.acknowledged
}

// await waits until a number is acknowledged, or the agent has begun before it again.
func (w *counter) await(t *testing.T, number int) {
	t.Helper()
	first := w.number()
	for late := time.Now().Add(2 * time.Minute); w.number() < number && w.number() >= first; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(late) {
			t.Fatalf("%s is not saved any more, after %d", w.agent.ID(), w.number())
		}
	}
}
