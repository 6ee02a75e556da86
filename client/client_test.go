// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client_test

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/hawsertest"
)

// Claim: OnCall reports each call with its attempts, its use of the cache and its error.
func TestOnCall(t *testing.T) {
	t.Parallel()
	cluster := hawsertest.StartCluster(t, 1)
	var mu sync.Mutex
	var calls []client.Call
	c, err := client.Dial(client.Config{Endpoints: []string{cluster.Endpoint(0)}, OnCall: func(call client.Call) {
		mu.Lock()
		defer mu.Unlock()
		calls = append(calls, call)
	}})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	// last returns the latest call, and discards the others.
	last := func() client.Call {
		mu.Lock()
		defer mu.Unlock()
		if len(calls) == 0 {
			t.Fatal("the program was told of no call")
		}
		newest := calls[len(calls)-1]
		calls = nil
		return newest
	}

	state := make([]byte, 4096)
	for i := range state {
		state[i] = byte(rand.IntN(256))
	}
	a := c.Agent("a")
	if _, err := a.Restore(t.Context()); !errors.Is(err, hawser.ErrNotFound) {
		t.Fatal(err)
	}
	if call := last(); call.Op != "restore" || call.Key != "default/a" || !errors.Is(call.Err, hawser.ErrNotFound) {
		t.Errorf("a restore of nothing: %+v", call)
	}
	for i, wantsCopy := range []bool{false, true} {
		state[0] = byte(i)
		if _, err := a.Save(t.Context(), bytes.Clone(state)); err != nil {
			t.Fatal(err)
		}
		if call := last(); call.Op != "save" || call.FromCopy != wantsCopy || call.Attempts < 1 || call.Took <= 0 || call.Err != nil {
			t.Errorf("save %d: %+v", i, call)
		}
	}
	if _, err := a.Restore(t.Context()); err != nil {
		t.Fatal(err)
	}
	if call := last(); !call.FromCopy {
		t.Errorf("a restore of what the client has: %+v", call)
	}
}
