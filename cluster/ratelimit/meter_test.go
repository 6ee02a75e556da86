// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package ratelimit

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/quota"
)

// Claim: over a minute, a rate limit admits as many calls as it allows plus one second's burst,
// even if several callers share the limit. A call that one limit rejects does not count against the
// other limits.
func TestMeter_TakesWhatIsAllowed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		namespace := newMeter(quota.Limited{Namespace: "n", Requests: 100})
		greedy := []*meter{newMeter(quota.Limited{Identity: "greedy", Requests: 10}), namespace}
		other, got := []*meter{namespace}, map[string]int{}
		for range 60_000 {
			if err := take(greedy, 1, 1); err == nil {
				got["greedy"]++
			} else if !errors.Is(err, hawser.ErrOverloaded) {
				t.Fatal(err)
			}
			if got["tries"]++; got["tries"]%20 == 0 && take(other, 1, 1) == nil { // 50 calls per second
				got["other"]++
			}
			time.Sleep(time.Millisecond)
		}
		if got["greedy"] < 600 || got["greedy"] > 611 || got["other"] != 3_000 {
			t.Errorf("%v", got)
		}
	})
}

// Claim: a traffic limit delays a transfer according to the bytes that were transferred before it.
// A closed stream no longer counts against the stream limit.
func TestMeter_TrafficAndStreams(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := []*meter{newMeter(quota.Limited{Namespace: "n", Traffic: 1 << 20, Streams: 1})}
		charge(m, minBurst)
		if wait := charge(m, 1<<20); wait < 900*time.Millisecond || wait > time.Second {
			t.Errorf("the next MiB waits %v", wait)
		}
		if err := take(m, 1, 1); !errors.Is(err, hawser.ErrOverloaded) {
			t.Errorf("a call in between: %v", err)
		}
		time.Sleep(2 * time.Second)
		if err := take(m, 1, 1); err != nil {
			t.Error(err)
		}
		closed, err := open(m)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := open(m); !errors.Is(err, hawser.ErrOverloaded) {
			t.Errorf("a second stream: %v", err)
		}
		closed()
		if _, err := open(m); err != nil {
			t.Error(err)
		}
	})
}

func saveOf(name string) *hawserv1.SaveRequest {
	return &hawserv1.SaveRequest{Agent: &hawserv1.Agent{Namespace: "n", Name: name}}
}

// Claim: an agent that saves in a loop can make as many saves as its limit allows plus one second's
// burst, whatever the kind of save. The meter never rejects other agents, and it forgets idle
// agents.
func TestMeter_LimitsTheSavesOfEachAgent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMeter(quota.Limited{Namespace: "n", Saves: 10})
		ways := []any{
			saveOf("loop"), &hawserv1.SavePartsRequest{Message: &hawserv1.SavePartsRequest_Save{Save: saveOf("loop")}},
			&hawserv1.SaveAllRequest{Saves: []*hawserv1.SaveRequest{saveOf("partner"), saveOf("loop")}},
		}
		taken := 0
		for i := range 10_000 {
			if err := takeSaves([]*meter{m}, ways[i%len(ways)]); err == nil {
				taken++
			} else if !errors.Is(err, hawser.ErrOverloaded) {
				t.Fatal(err)
			}
			others := []*hawserv1.SaveRequest{saveOf(fmt.Sprint("once-", i))}
			if i%250 == 0 { // check that the rejected saves of the agent "loop" did not count against the agent "partner", which was in the same requests
				others = append(others, saveOf("partner"))
			}
			if err := takeSaves([]*meter{m}, &hawserv1.SaveAllRequest{Saves: others}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Millisecond)
		}
		if taken < 100 || taken > 110 || len(m.refilledAt) > minSweepSize {
			t.Errorf("%d saves in 10 s, and %d agents in memory", taken, len(m.refilledAt))
		}
	})
}

// sameLimits is a machine whose limits never change.
type sameLimits struct{ Machine }

func (sameLimits) Info() fsm.Info { return fsm.Info{Limits: 1} }

// filledStream is a stream whose RecvMsg does not modify the message, so a test can fill in the
// message beforehand.
type filledStream struct{ grpc.ServerStream }

func (filledStream) Context() context.Context { return context.Background() }
func (filledStream) RecvMsg(any) error        { return nil }

// Claim: if the stream limit rejects a large save, that save counts against neither the save limit
// nor the request limit.
func TestLimiter_RefusedStreamCountsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMeter(quota.Limited{Namespace: "n", Saves: 1, Requests: 1, Streams: 1})
		k := New(sameLimits{})
		k.stamp, k.meters = 1, map[subject]*meter{{namespace: "n"}: m}
		save := func() error {
			return k.Stream(filledStream{}, hawserv1.State_SaveParts_FullMethodName, func(s grpc.ServerStream) error {
				return s.RecvMsg(&hawserv1.SavePartsRequest{Message: &hawserv1.SavePartsRequest_Save{Save: saveOf("a")}})
			})
		}
		closed, err := open([]*meter{m})
		if err != nil {
			t.Fatal(err)
		}
		if err := save(); !errors.Is(err, hawser.ErrOverloaded) {
			t.Errorf("beside another stream: %v", err)
		}
		closed()
		if err := save(); err != nil {
			t.Errorf("after the other stream: %v", err)
		}
	})
}
