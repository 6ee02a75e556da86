// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package testcluster

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// Claim: a long phase is logged with its reason, and only a phase that overruns aborts the run.
func TestWatchdog_NamesTheWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		aborted := make(chan string, 3)
		w := &Watchdog{log: slog.New(slog.NewTextHandler(&log, nil)), abort: func(reason string) { aborted <- reason }}
		w.Expect("the start", time.Minute)
		w.note(errors.New("n3 is behind"))
		time.Sleep(time.Minute + watchdogMargin - time.Second)
		w.Expect("the clients", time.Minute)
		w.stop()
		time.Sleep(time.Hour)
		w.Expect("the unmount", 2*time.Minute)
		if got := <-aborted; got != "gave up after waiting 3m0s for the unmount" {
			t.Errorf("the reason of the abort is %q", got)
		}
		if !strings.Contains(log.String(), `for="the start: n3 is behind" elapsed=15s`) {
			t.Errorf("the log lacks the first phase:\n%s", log.String())
		}
	})
}
