// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gossip

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
)

// Claim: a closed pool writes nothing to its logger, even through derived loggers.
func TestGatedHandler_Close(t *testing.T) {
	var out bytes.Buffer
	g := &gate{}
	log := slog.New(gatedHandler{slog.NewTextHandler(&out, nil), g})
	derived := log.With("node", 1).WithGroup("g")
	log.Info("first")
	derived.Info("second", "x", 2)
	g.close()
	log.Info("late")
	derived.Info("late")
	if text := out.String(); !strings.Contains(text, "first") || !strings.Contains(text, "second node=1 g.x=2") || strings.Contains(text, "late") {
		t.Errorf("logged %q", text)
	}
}

// Claim: an error of memberlist is a warning, so the log level "error" omits it.
func TestThrottled_RespectsTheLevel(t *testing.T) {
	for level, want := range map[slog.Level]int{slog.LevelWarn: 1, slog.LevelError: 0} {
		var out bytes.Buffer
		handler := slog.NewTextHandler(&out, &slog.HandlerOptions{Level: level})
		slog.New(newThrottled(handler)).Error("failed to receive")
		if got := strings.Count(out.String(), "level=WARN"); got != want {
			t.Errorf("at the level %s: got %d warnings, want %d", level, got, want)
		}
	}
}
