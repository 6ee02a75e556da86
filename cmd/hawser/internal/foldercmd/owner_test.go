// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package foldercmd

import (
	"context"
	"errors"
	"math"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser/internal/async"
)

// Claim: a claim fails while the owner sends heartbeats, or has abandoned the folder. It succeeds
// at once if the owner was a process of this machine that has exited, and otherwise after the
// timeout. The previous owner then notices its loss, and cannot disturb the new one.
func TestClaimFolder(t *testing.T) {
	const exited = math.MaxInt32 - 3
	elsewhere := func(o *owner) { o.PID, o.PIDSpace = exited, "another machine" }
	for name, tt := range map[string]struct {
		change    func(*owner)
		isBeating bool
		wait      time.Duration
		refusal   string
	}{
		"killed":            {change: func(o *owner) { o.PID = exited }},
		"suspended":         {change: func(*owner) {}, wait: ownerTimeout},
		"killed elsewhere":  {change: elsewhere, wait: ownerTimeout},
		"unreadable":        {change: func(o *owner) { *o = owner{} }, wait: ownerTimeout},
		"running":           {func(*owner) {}, true, heartbeatInterval, "does not share file locks"},
		"running elsewhere": {elsewhere, true, heartbeatInterval, "does not share file locks"},
		"abandoned":         {change: func(o *owner) { o.PID, o.Replaced = exited, "reason" }, refusal: "were replaced"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				first := claimTempDir(t)
				if tt.change(&first.owner); first.owner.writeTo(first.file) != nil {
					t.Fatal("cannot write the owner file")
				}
				ctx, cancel := context.WithCancel(t.Context())
				defer synctest.Wait()
				defer cancel()
				if tt.isBeating {
					go async.Every(ctx, heartbeatInterval, func() { _ = first.heartbeat() })
				}
				synctest.Wait()
				began := time.Now()
				second, err := claimFolder(ctx, first.dir, "f")
				if took := time.Since(began); took < tt.wait || took > tt.wait+pollInterval {
					t.Errorf("took %v, want %v", took, tt.wait)
				}
				if (err != nil) != (tt.refusal != "") || err != nil && !strings.Contains(err.Error(), tt.refusal) {
					t.Fatalf("got %v, want %q", err, tt.refusal)
				}
				if isOwner := err != nil; (first.check() == nil) != isOwner || (first.heartbeat() == nil) != isOwner {
					t.Errorf("the first claim is wrong about its ownership, want %v", isOwner)
				}
				if second != nil {
					if err := errors.Join(first.abandon(os.ErrClosed), first.release(), second.heartbeat(), second.release()); err != nil {
						t.Error(err)
					}
				}
			})
		})
	}
}

func claimTempDir(t *testing.T) *claim {
	t.Helper()
	dir, err := os.OpenRoot(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	c, err := claimFolder(t.Context(), dir, "f")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = c.file.Close(), dir.Close() })
	return c
}
