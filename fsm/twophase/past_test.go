// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package twophase

import (
	"errors"
	"fmt"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/storage/engine"
	"github.com/hawserdb/hawser/txn"
)

// A namespace remembers exactly its newest maxPast finished transactions. Forgetting an old
// transaction does not affect a later one with the same ID.
func TestRemember_Bounded(t *testing.T) {
	c := Of(table.NewTx(empty{}, &table.RowCache{}, nil, table.State{Level: table.Level2}))
	end := func(id string, decided int) {
		x := &table.Txn{}
		x.ID = hawser.TxnID{Namespace: "default", ID: id}
		x.State, x.Begun, x.Decided, x.Deadline, x.DecidedRev, x.Versions = hawser.TxnCommitted, 1, 1, 2, uint64(decided), []uint64{0}
		x.Participants = []txn.Participant{{Agent: hawser.AgentID{Namespace: "default", Name: "a"}, Vote: hawser.VoteYes, Acknowledged: true}}
		if err := c.remember(x); err != nil {
			t.Fatal(err)
		}
	}
	knows := func(id string) bool {
		value, err := c.Get(pastKey(hawser.TxnID{Namespace: "default", ID: id}))
		return err == nil && value != nil
	}
	const surplus = 3
	end("again", 1)
	for n := 1; n < maxPast-1; n++ {
		end(fmt.Sprint("t", n), n+1)
	}
	end("again", maxPast)
	for n := range surplus {
		if !knows("again") || !knows(fmt.Sprint("t", n+1)) {
			t.Fatalf("after %d more: again %t, t%d %t", n, knows("again"), n+1, knows(fmt.Sprint("t", n+1)))
		}
		end(fmt.Sprint("more", n), maxPast+1+n)
		if n > 0 && knows(fmt.Sprint("t", n)) {
			t.Errorf("t%d is remembered after %d newer ones", n, maxPast)
		}
	}
	for slot := range uint32(maxPast + surplus) {
		if value, err := c.Get(slotKey("default", slot)); err != nil || (value != nil) != (slot < maxPast) {
			t.Errorf("place %d: %q, %v", slot, value, err)
		}
	}
}

// empty is a table.Source that contains no values.
type empty struct{}

func (empty) Get([]byte) ([]byte, bool, error) { return nil, false, nil }

func (empty) Iter(_, _ []byte) (*engine.Iterator, error) { return nil, errors.New("nothing to list") }
