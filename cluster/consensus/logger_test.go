// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"time"
)

// handle logs one record with timestamp at through l.
func handle(t *testing.T, l *raftLogHandler, at time.Time, level slog.Level, message string, args ...any) {
	t.Helper()
	r := slog.NewRecord(at, level, message, 0)
	r.Add(args...)
	if err := l.Handle(t.Context(), r); err != nil {
		t.Fatal(err)
	}
}

// Claim: a member that is down causes one warning every ten seconds, with a count of suppressed
// messages. Other members and other messages are not suppressed.
func TestRaftLog_MemberDown(t *testing.T) {
	var b bytes.Buffer
	l := newRaftLogHandler(slog.NewTextHandler(&b, nil))
	now := time.Unix(1, 0)
	for i := range 100 { // 100 messages, 200 ms apart, span 20 s
		at := now.Add(time.Duration(i) * 200 * time.Millisecond)
		handle(t, l, at, slog.LevelError, "failed to heartbeat to", "peer", "n2")
	}
	handle(t, l, now, slog.LevelError, "failed to heartbeat to", "peer", "n3")
	handle(t, l, now, slog.LevelWarn, "failed to contact", "server-id", "n2")
	if got := strings.Count(b.String(), "level=WARN"); got != 4 {
		t.Errorf("%d warnings, want 4:\n%s", got, b.String())
	}
	if strings.Contains(b.String(), "level=ERROR") || !strings.Contains(b.String(), "suppressed=49") {
		t.Errorf("logged:\n%s", b.String())
	}
}

// Claim: this node's own errors stay errors and are never suppressed. Routine messages respect the
// handler's level.
func TestRaftLog_KeepsErrors(t *testing.T) {
	var b bytes.Buffer
	l := newRaftLogHandler(slog.NewTextHandler(&b, nil))
	for range 3 {
		handle(t, l, time.Unix(1, 0), slog.LevelError, "failed to commit logs", "error", "disk")
		handle(t, l, time.Unix(1, 0), slog.LevelInfo, "snapshot complete up to", "index", 7)
		handle(t, l, time.Unix(1, 0), slog.LevelError, "failed to take snapshot", "error", "nothing new to snapshot")
	}
	if got := strings.Count(b.String(), "level=ERROR"); got != 3 || strings.Contains(b.String(), "snapshot") {
		t.Errorf("logged:\n%s", b.String())
	}
}
