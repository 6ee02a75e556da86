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
