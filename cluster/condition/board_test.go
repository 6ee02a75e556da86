// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package condition

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

var slow = Kind{Name: "slow", After: 10 * time.Second}

// reportFor reports the findings, which may be empty, once per second for the given duration.
func reportFor(b *Board, lasting time.Duration, f ...Finding) {
	for ; lasting > 0; lasting -= time.Second {
		b.Report(slow, f...)
		time.Sleep(time.Second)
	}
}

// A condition is active once it has lasted for its kind's delay, and until it has been absent for a
// while. The log gets one line when it begins and one when it ends, even if it flaps in between.
func TestBoard_OneLineForTheBeginningAndOneForTheEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		b := NewBoard(slog.New(slog.NewTextHandler(&log, nil)))
		n1 := Finding{Node: "n1", Text: "is slow"}

		reportFor(b, 9*time.Second, n1)
		reportFor(b, time.Second)
		reportFor(b, 9*time.Second, n1)
		if held := b.Active(); len(held) != 0 || log.Len() != 0 {
			t.Fatalf("two short ones made %v and the log %q", held, &log)
		}
		reportFor(b, 5*time.Second, n1)
		for range 3 {
			reportFor(b, clearDelay/2)
			if held := b.Active(); len(held) != 0 || b.Count("slow") != 1 {
				t.Fatalf("while it pauses, people see %v and alerts %d", held, b.Count("slow"))
			}
			reportFor(b, 2*time.Second, n1, Finding{Node: "n2", Text: "is slow"})
		}
		if held := b.Active(); len(held) != 1 || held[0].String() != "n1: is slow" || b.Count("slow") != 1 {
			t.Fatalf("held: %v", held)
		}
		if lines := strings.Count(log.String(), "condition began"); lines != 1 || strings.Count(log.String(), "\n") != 1 {
			t.Fatalf("the log has %s", &log)
		}
		reportFor(b, clearDelay+2*time.Second)
		if held := b.Active(); len(held) != 0 || strings.Count(log.String(), "condition ended") != 1 || strings.Count(log.String(), "\n") != 2 {
			t.Fatalf("after its end there are %v and the log %s", held, &log)
		}
	})
}

// A finding that is marked as Stale neither begins nor ends a condition.
func TestBoard_StaleFindingChangesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := NewBoard(slog.New(slog.DiscardHandler))
		stale := Finding{Node: "n1", Stale: true}
		reportFor(b, time.Minute, stale)
		if held := b.Active(); len(held) != 0 {
			t.Fatalf("out of nothing came %v", held)
		}
		reportFor(b, 11*time.Second, Finding{Node: "n1", Text: "is slow"})
		reportFor(b, time.Hour, stale)
		if held := b.Active(); len(held) != 1 || held[0].Text != "is slow" {
			t.Fatalf("an hour without news made %v of it", held)
		}
		b.Forget(slow)
		if held := b.Active(); len(held) != 0 {
			t.Fatalf("forgotten: %v", held)
		}
	})
}
