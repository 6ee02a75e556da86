// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/hawsertest"
)

// enter does not save an existing agent, because a retry of that save can have an unknown outcome.
func TestEnter_SavesOnce(t *testing.T) {
	var saves atomic.Int32
	c, err := client.Dial(client.Config{Endpoints: []string{hawsertest.StartCluster(t, 1).Endpoint(0)}, OnCall: func(call client.Call) {
		if strings.EqualFold(call.Op, "save") {
			saves.Add(1)
		}
	}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for range 3 {
		if err := enter(t.Context(), c, desk); err != nil {
			t.Fatal(err)
		}
	}
	if n := saves.Load(); n != 1 {
		t.Errorf("%d saves, want 1", n)
	}
}
