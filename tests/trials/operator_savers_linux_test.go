// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package trials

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

// savers saves agents continuously during operator tasks and faults.
type savers struct {
	writers []*counter
	calls   atomic.Int64
	failed  atomic.Int64
	// stop stops the saves and waits for the last one. It also runs when the test ends.
	stop func()
}

// counter is an agent whose state is a number that each save increments.
type counter struct {
	agent *client.Agent

	mu sync.Mutex
	// acknowledged is the highest counter value whose save the cluster has acknowledged.
	acknowledged int
	// lost counts the acknowledged saves that were missing when the agent was restored.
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

// through runs the given task, and then waits until every agent has saved again. It returns the
// number of failed calls, and the number of acknowledged saves that were lost.
func (s *savers) through(t *testing.T, name string, do func()) (failed int64, lost int) {
	t.Helper()
	begin, calls, failedBefore, lostBefore := time.Now(), s.calls.Load(), s.failed.Load(), s.lost()
	do()
	s.awaitSaves(t)
	failed, lost = s.failed.Load()-failedBefore, s.lost()-lostBefore
	t.Logf("%-36s %8v %8d calls %4d failed %4d lost", name, time.Since(begin).Round(100*time.Millisecond), s.calls.Load()-calls, failed, lost)
	return failed, lost
}

// awaitSaves waits until every agent has completed a save that began after this call.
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

// write saves an agent until ctx is done. After a failed save, it continues from the stored state.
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

// resume restores the counter from the cluster, and returns the next value to save. It returns 0 if
// the restore fails.
func (w *counter) resume(ctx context.Context) int {
	checkpoint, err := w.agent.Restore(ctx)
	if err != nil && !errors.Is(err, hawser.ErrNotFound) {
		return 0
	}
	number, _ := strconv.Atoi(string(checkpoint.State)) // the number is 0 if the agent has no state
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

// await waits until the cluster has acknowledged the given counter value. It also returns if the
// counter goes back to a lower value.
func (w *counter) await(t *testing.T, number int) {
	t.Helper()
	first := w.number()
	for late := time.Now().Add(2 * time.Minute); w.number() < number && w.number() >= first; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(late) {
			t.Fatalf("%s is not saved any more, after %d", w.agent.ID(), w.number())
		}
	}
}
