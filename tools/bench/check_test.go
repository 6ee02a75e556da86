// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser/internal/proc/localcluster"
)

// memoryStore is a store in which a save takes a millisecond.
type memoryStore struct {
	store

	// loses names an agent whose writes are acknowledged and dropped.
	loses string

	mu        sync.Mutex
	downUntil time.Time // saves that begin earlier hang
	states    map[string][]byte
	accounts  map[string]account
}

func newMemoryStore(loses string) *memoryStore {
	return &memoryStore{loses: loses, states: map[string][]byte{}, accounts: map[string]account{}}
}

func (s *memoryStore) processes() []*localcluster.Process { return nil }

func (s *memoryStore) save(ctx context.Context, _ int, agent string, state []byte) error {
	s.mu.Lock()
	isDown := time.Now().Before(s.downUntil)
	if !isDown && agent != s.loses {
		s.states[agent] = bytes.Clone(state)
	}
	s.mu.Unlock()
	if isDown {
		<-ctx.Done()
	}
	time.Sleep(time.Millisecond)
	return ctx.Err()
}

func (s *memoryStore) saveBoth(ctx context.Context, n int, agents [2]string, state []byte) error {
	return errors.Join(s.save(ctx, n, agents[0], state), s.save(ctx, n, agents[1], state))
}

func (s *memoryStore) load(_ context.Context, _ int, agent string) ([]byte, error) {
	return s.states[agent], nil
}

func (s *memoryStore) saveAccounts(_ context.Context, _ int, next accountPair) error {
	time.Sleep(time.Millisecond)
	for _, a := range next {
		if a.name != s.loses || a.version == 1 {
			s.accounts[a.name] = a
		}
	}
	return nil
}

func (s *memoryStore) loadAccount(_ context.Context, _ int, name string) (account, error) {
	return s.accounts[name], nil
}

// Claim: a workload fails if the system drops an acknowledged write, or one side of a transfer.
func TestMeasure_ChecksResult(t *testing.T) {
	for agent, job := range map[string]func(store, int) job{"saves/0": saves, "pairs/0/b": pairs, "transfers-1/0/1": transfers} {
		for loses, want := range map[string]error{"": nil, agent: errWrongResult} {
			synctest.Test(t, func(t *testing.T) {
				_, err := measure(t.Context(), newMemoryStore(loses), workload{clients: 1, job: job}, options{duration: 10 * time.Millisecond})
				if !errors.Is(err, want) {
					t.Errorf("the workload of %s, when %q is lost: got %v, want %v", agent, loses, err, want)
				}
			})
		}
	}
}

// Claim: the gap is the length of the outage even if writes hang for longer, and a lost write is detected.
func TestProber(t *testing.T) {
	const outage = 700 * time.Millisecond
	for loses, want := range map[string]error{"": nil, "probes/7": errWrongResult} {
		synctest.Test(t, func(t *testing.T) {
			s := newMemoryStore(loses)
			p := &prober{store: s}
			err := p.run(t.Context(), func() error {
				s.mu.Lock()
				defer s.mu.Unlock()
				s.downUntil = time.Now().Add(outage)
				return nil
			})
			if gap := p.longestGap(); err != nil || gap < outage || gap > outage+2*probeInterval {
				t.Errorf("got a gap of %v and the error %v, want %v", gap, err, outage)
			}
			if err := p.check(t.Context()); !errors.Is(err, want) {
				t.Errorf("when %q is lost: got %v, want %v", loses, err, want)
			}
		})
	}
}

// Claim: the median does not hide a failed round.
func TestReport_ShowsFailedRound(t *testing.T) {
	for _, work := range []string{"transfer-16", "leader-killed"} {
		good := result{System: "etcd", Work: work, PerSecond: 3}
		r := report{Results: []result{good, {System: "etcd", Work: work, Error: "wrong result"}, good}}
		if !strings.Contains(r.table(), "| failed |") || !strings.Contains(r.chart(), ">failed<") || r.failures() == nil {
			t.Errorf("%s: the failure is hidden:\n%s", work, r.table())
		}
	}
}
