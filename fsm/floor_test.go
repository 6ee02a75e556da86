// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/testutil"
)

// floorDriver drives a machine whose default namespace has a floor, which may be zero.
type floorDriver struct {
	*driver

	floor table.FloorRecord
}

var floorLease = hawser.LeaseID{1}

// newFloorDriver returns a machine that has forgotten a claimed agent with the given number of versions.
func newFloorDriver(t *testing.T, level uint32, versions int) floorDriver {
	t.Helper()
	d := floorDriver{driver: newDriver(t)}
	d.now = 1e18
	d.must(&RaiseLevel{Level: level})
	d.must(&claim.OpenLease{Lease: floorLease, Instance: "i", TTL: time.Second})
	if versions == 0 {
		return d
	}
	id := inDefault("forgotten")
	for range versions {
		d.save(id)
	}
	token := d.must(&claim.Acquire{Resource: claim.Of(id), Lease: floorLease}).Grant.Token
	d.must(&claim.Release{Resource: claim.Of(id), Lease: floorLease, Token: token})
	d.must(&history.Delete{Agent: id, Request: history.Request{Nonce: hawser.NewNonce(), Seen: uint64(versions)}})
	d.must(&history.Reclaim{Agent: id})
	if res := d.must(&history.PruneTombstones{Agents: []hawser.AgentID{id}, Before: d.now + 1}); res.Pruned != 1 {
		t.Fatalf("%d tombstones were removed, want 1", res.Pruned)
	}
	d.floor = table.FloorRecord{Number: uint64(versions) + 1, Epoch: 2}
	return d
}

func saveWithRequest(id hawser.AgentID, q history.Request) *history.Save {
	state := q.Nonce[:]
	return &history.Save{Agent: id, Request: q, SHA256: sha256.Sum256(state), Content: record.EncodeKeyframe(state)}
}

// step applies a random command of a client that has seen no version. It describes the result and the
// agent, with numbers that are relative to the floor.
func (d floorDriver) step(rng *rand.Rand, id hawser.AgentID) string {
	q := history.Request{Nonce: hawser.Nonce{byte(1 + rng.IntN(3))}, Attempt: rng.Uint32N(2)}
	var c Command
	switch rng.IntN(6) {
	case 0:
		c = &claim.Acquire{Resource: claim.Of(id), Lease: floorLease}
	case 1:
		c = &claim.EndClaim{Agent: id, Epoch: d.agent(id).Epoch, Unclaim: true}
	case 2:
		q.Seen = d.agent(id).Live
		c = &history.Delete{Agent: id, Request: q, Purge: rng.IntN(2) == 0}
	default:
		c = saveWithRequest(id, q)
	}
	relative := func(number uint64) uint64 { return number - min(number, d.floor.Number) }
	res := d.results(c)[0]
	text := fmt.Sprintf("%T: %v, number %d, repeated %t", c, hawser.CodeOf(res.Err), relative(res.Number), res.Repeated)
	if res.Grant != nil && res.Grant.Granted {
		_, epoch := hawser.SplitToken(res.Grant.Token)
		text += fmt.Sprint(", epoch ", epoch-res.Grant.BaseEpoch)
	}
	d.view(func(v *View) {
		shown, err := v.Agent(id)
		text += fmt.Sprintf("; show: %v, head %d, fenced %t", err, relative(shown.Head), shown.Fenced)
		_, err = v.Version(id, 0)
		text += fmt.Sprintf("; version: %v", err)
		_, _, err = v.Impact(d.tb.Context(), hawser.VersionRef{Agent: id, Number: 1}, 0)
		text += fmt.Sprintf("; impact: %v", err)
		outcome, err := v.Outcome(id, hawser.RequestSave, q, nil)
		text += fmt.Sprintf("; outcome: %v, %v", outcome.State, hawser.CodeOf(err))
	})
	return text
}

// Claim: a floor changes nothing for new names except their numbers. Method: apply the same random
// commands with and without a floor, and compare all answers.
func TestFloor_OnlyRaisesNumbers(t *testing.T) {
	seed := testutil.Seed(t)
	for _, versions := range []int{1, 2 * hawser.IdempotencyWindow} {
		young := newFloorDriver(t, MaxLevel, 0)
		old := newFloorDriver(t, MaxLevel, versions)
		for i := range uint64(300) {
			id := inDefault(fmt.Sprint("agent-", i/6))
			want := young.step(rand.New(rand.NewPCG(seed, i)), id)
			got := old.step(rand.New(rand.NewPCG(seed, i)), id)
			if got != want {
				t.Fatalf("step %d with the floor %+v:\n got %s\nwant %s", i, old.floor, got, want)
			}
		}
		CheckStore(t, old.m)
	}
}

// Claim: below level 8, an unknown name shows the floor, which a client needs to create the agent. A
// request with that number stays valid after the upgrade.
func TestFloor_IsShownBelowLevel8(t *testing.T) {
	d := newFloorDriver(t, table.Level7, 3)
	id := inDefault("new")
	d.view(func(v *View) {
		shown, err := v.Agent(id)
		if err != nil {
			t.Fatal(err)
		}
		if shown.Head != d.floor.Number {
			t.Errorf("got the head %d, want %d", shown.Head, d.floor.Number)
		}
	})
	q := history.Request{Nonce: hawser.Nonce{1}}
	if err := d.results(saveWithRequest(id, q))[0].Err; !errors.Is(err, hawser.ErrRequestExpired) {
		t.Fatalf("got %v, want an expired request", err)
	}
	d.must(&RaiseLevel{Level: table.Level8})
	q.Seen = d.floor.Number
	if got := d.must(saveWithRequest(id, q)).Number; got != d.floor.Number+1 {
		t.Errorf("got version %d, want %d", got, d.floor.Number+1)
	}
}
