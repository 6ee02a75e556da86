// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package claim_test

import (
	"errors"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/storage/engine"
)

type command interface {
	Apply(tx *table.Tx) (table.Result, error)
}

// newClaims returns the claims of an empty store, and a function that applies a command to them.
// The leader's term is 4.
func newClaims(t *testing.T) (claim.Claims, func(command) table.Result) {
	t.Helper()
	db, err := engine.Open(t.TempDir(), engine.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Discard() })
	c := claim.Claims{Tx: table.NewTx(db, &table.RowCache{}, nil, table.State{Level: table.Level1, LeaderTerm: 4})}
	return c, func(q command) table.Result {
		t.Helper()
		c.Begin()
		res, err := q.Apply(c.Tx)
		if err != nil {
			t.Fatal(err)
		}
		return res
	}
}

// Claim: only the current leader can expire a lease. An expiry from an earlier term is rejected,
// because each new leader restarts the TTL.
func TestEndLease_ByTheTimeOfALeader(t *testing.T) {
	c, apply := newClaims(t)
	lease := hawser.LeaseID{1}
	if res := apply(&claim.OpenLease{Lease: lease, Instance: "i", TTL: 1e9}); res.Err != nil {
		t.Fatal(res.Err)
	}
	if res := apply(&claim.EndLease{Lease: lease, Term: 3}); !errors.Is(res.Err, hawser.ErrRefused) {
		t.Errorf("by the time of an earlier leader: %+v", res)
	}
	if info, ok, err := c.Lease(lease); err != nil || !ok || info.Ended {
		t.Fatalf("the lease after that: %+v, %t, %v", info, ok, err)
	}
	if res := apply(&claim.EndLease{Lease: lease, Term: 4}); res.Err != nil || !res.Released {
		t.Errorf("by the time of the leader: %+v", res)
	}
	if _, ok, err := c.Lease(lease); err != nil || ok {
		t.Errorf("the lease is left, %v", err)
	}
}

// Only an agent's owner can write to it, using the claim's fence, and only while its lease is open.
func TestClaims_Authorise(t *testing.T) {
	c, apply := newClaims(t)
	lease, id := hawser.LeaseID{1}, hawser.AgentID{Namespace: "default", Name: "a"}
	may := func(fence uint64) bool {
		t.Helper()
		a, err := c.Agent(id)
		if err != nil {
			t.Fatal(err)
		}
		_, refusal, err := c.Authorise("save", a, claim.Authority{Fence: fence})
		if err != nil {
			t.Fatal(err)
		}
		return refusal == nil
	}
	if !may(0) {
		t.Error("an agent that nobody ever claimed is closed")
	}
	apply(&claim.OpenLease{Lease: lease, Instance: "i", TTL: 1e9})
	res := apply(&claim.Acquire{Resource: claim.Of(id), Lease: lease})
	if res.Err != nil || res.Grant == nil || !res.Grant.Granted {
		t.Fatalf("%+v", res)
	}
	if fence := res.Grant.Token; !may(fence) || may(fence+1) || may(0) {
		t.Errorf("fence %d: %t, another one: %t, none: %t", fence, may(fence), may(fence+1), may(0))
	}
	apply(&claim.EndLease{Lease: lease})
	if may(res.Grant.Token) || may(0) {
		t.Error("a write passes after the end of the lease")
	}
}
