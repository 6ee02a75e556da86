// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package deflog provides the logger for programs that configure none.
package deflog

import (
	"context"
	"log/slog"
)

// New returns a logger that passes warnings and errors to the logger that is slog.Default() at that
// time. It adds prefix to each message.
func New(prefix string) *slog.Logger { return slog.New(handler{prefix}) }

type handler struct{ prefix string }

func (handler) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelWarn && slog.Default().Enabled(ctx, level)
}

func (h handler) Handle(ctx context.Context, r slog.Record) error {
	r.Message = h.prefix + r.Message
	return slog.Default().Handler().Handle(ctx, r)
}

func (handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return slog.Default().Handler().WithAttrs(attrs)
}

func (handler) WithGroup(name string) slog.Handler {
	return slog.Default().Handler().WithGroup(name)
}
