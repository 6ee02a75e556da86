// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: a finished agent is released only if it was deleted or another process waits for it.
func TestPoolMonitor_Cleanup(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.Start(t)
		for _, name := range []string{"crew/deleted", "crew/wanted", "crew/kept"} {
			if _, err := c.Agent(name).Save(t.Context(), []byte("{}")); err != nil {
				t.Fatal(err)
			}
		}
		lease, err := c.OpenLease(t.Context(), time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		quiet := slog.New(slog.DiscardHandler)
		f := &poolRunner[struct{}]{
			client: c, restoring: make(chan struct{}, maxStarting),
			Prefix: "crew", TTL: time.Minute, Logger: quiet,
			New: func(string) (Config[struct{}], Step[struct{}]) {
				return Config[struct{}]{Logger: quiet}, func(context.Context, *Turn[struct{}]) error { return Done }
			},
		}
		w := &poolMonitor[struct{}]{poolRunner: f, lease: lease, running: map[string]*pooledAgent{}}
		ctx, cancel := context.WithCancel(t.Context())
		t.Cleanup(w.tasks.Wait)
		t.Cleanup(cancel)
		claims, _, err := lease.ClaimAny(t.Context(), "crew", 3)
		if err != nil || len(claims) != 3 {
			t.Fatal(len(claims), err)
		}
		for _, claim := range claims {
			w.start(ctx, claim)
		}
		for _, m := range w.running {
			<-m.idle
		}
		if err := w.running["crew/deleted"].claim.Delete(t.Context()); err != nil {
			t.Fatal(err)
		}
		granted := make(chan error)
		go func() {
			_, err := c.Agent("crew/wanted").Claim(ctx, client.TTL(time.Minute))
			granted <- err
		}()
		for h, err := range c.Agent("crew/wanted").Observe(t.Context()) {
			if err != nil || h.Waiting == 1 {
				break
			}
		}
		if err := w.cleanup(t.Context()); err != nil {
			t.Fatal(err)
		}
		<-w.running["crew/deleted"].done
		if err := <-granted; err != nil {
			t.Error(err)
		}
		if isClosed(w.running["crew/kept"].done) || w.running["crew/kept"].stopped {
			t.Error("one that is there, and that nobody waits for, was given back")
		}
		for h, err := range c.Holdings(t.Context(), hawser.ResourceClaim, "crew/deleted") {
			t.Errorf("%+v, %v", h, err)
		}
	})
}

// Claim: a member does not claim the rest of a share that a new member has made too large.
func TestPoolMonitor_StopsClaimingWhenMembersChange(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		const agents, perCall = 300, 256
		c := simtest.Start(t)
		for i := range agents {
			if _, err := c.Agent(fmt.Sprint("crew/", i)).Save(t.Context(), []byte("{}")); err != nil {
				t.Fatal(err)
			}
		}
		lease, err := c.OpenLease(t.Context(), time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		f := &poolRunner[struct{}]{
			client: c, restoring: make(chan struct{}, maxStarting),
			Prefix: "crew", TTL: time.Minute, Logger: slog.New(slog.DiscardHandler),
			New: func(string) (Config[struct{}], Step[struct{}]) {
				return Config[struct{}]{}, func(context.Context, *Turn[struct{}]) error { return Done }
			},
		}
		w := &poolMonitor[struct{}]{poolRunner: f, lease: lease, running: map[string]*pooledAgent{}, agents: agents, changed: make(chan struct{}, 1)}
		t.Cleanup(w.tasks.Wait)
		w.changed <- struct{}{}
		if err := w.claimShare(t.Context(), []poolMember{{instance: c.Instance()}}); err != nil {
			t.Fatal(err)
		}
		if len(w.running) != perCall {
			t.Errorf("the member has claimed %d agents, want the %d of one call", len(w.running), perCall)
		}
	})
}
