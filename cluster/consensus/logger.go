// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"context"
	"log/slog"
	"strings"
	"time"

	"github.com/hawserdb/hawser/internal/telemetry/loglimit"
)

// repeatInterval is the minimum time between identical raft warnings about the same member. Raft
// logs several per second while a member is down.
const repeatInterval = 10 * time.Second

// raftLogHandler adjusts the levels of raft's log messages for operators (see levelOf), and logs a
// repeated warning only once per repeatInterval.
type raftLogHandler struct {
	slog.Handler
	repeats *loglimit.Limiter
}

func newRaftLogHandler(h slog.Handler) *raftLogHandler {
	return &raftLogHandler{Handler: h, repeats: loglimit.New(1, repeatInterval)}
}

// Handle implements slog.Handler.
func (l *raftLogHandler) Handle(ctx context.Context, r slog.Record) error {
	r.Level = levelOf(r.Level, r.Message)
	if !l.Enabled(ctx, r.Level) {
		return nil
	}
	if r.Level == slog.LevelWarn {
		ok, suppressed := l.repeats.Allow(r.Message+memberOf(r), r.Time)
		if !ok {
			return nil
		}
		if suppressed > 0 {
			r.AddAttrs(slog.Int("suppressed", suppressed))
		}
	}
	return l.Handler.Handle(ctx, r)
}

// levelOf returns the level for a raft log message. An unresponsive member is not an error of this
// node, and routine messages about starts, elections and snapshots are not warnings. Other messages
// keep raft's level.
func levelOf(level slog.Level, message string) slog.Level {
	switch message {
	case "failed to make requestVote RPC", "failed to appendEntries to", "failed to heartbeat to",
		"failed to start pipeline replication to", "failed to pipeline appendEntries", "failed to send snapshot to", "failed to install snapshot", "failed to get log",
		"failed to decode incoming command", "failed to flush response":
		return slog.LevelWarn
	case "peer has newer term, stopping replication", "appendEntries rejected, sending older logs",
		"failed to get previous log", "previous log term mis-match", "skipping application of old log",
		"new leader elected, stepping down":
		return slog.LevelInfo
	case "Election timeout reached, restarting election":
		// The handshakes between distant nodes outlast their first election. The condition leader-missing
		// reports elections that keep failing.
		return slog.LevelInfo
	case "failed to take snapshot":
		// Raft also logs this if there is nothing to do. Replica.Snapshot returns the real failures.
		return slog.LevelDebug
	case "no known peers, aborting election", "initial configuration",
		"starting snapshot up to", "compacting logs", "snapshot complete up to":
		return slog.LevelDebug
	}
	if strings.HasPrefix(message, "rejecting pre-vote request") || strings.HasPrefix(message, "rejecting vote request since our last") {
		return slog.LevelInfo
	}
	return level
}

// memberOf returns the member that a log record refers to, or "" if there is none.
func memberOf(r slog.Record) string {
	member := ""
	r.Attrs(func(a slog.Attr) bool {
		switch a.Key {
		case "peer", "target", "server-id", "from":
			member = " " + a.Value.String()
			return false
		}
		return true
	})
	return member
}
