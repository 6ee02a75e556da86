// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package logging

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"time"

	"github.com/hashicorp/go-hclog"
)

// LevelTrace is the slog level that carries hclog's Trace records.
const LevelTrace = slog.LevelDebug - 4

// HCLog returns an hclog.Logger that writes its records to h. Only h decides which levels are
// logged, so the logger's own level, as reported by GetLevel or IsDebug, is always off.
func HCLog(h slog.Handler) hclog.Logger {
	l := hclog.NewInterceptLogger(&hclog.LoggerOptions{Level: hclog.Off, Output: io.Discard})
	l.RegisterSink(&sink{h})
	return l
}

// sink passes hclog's records to a slog handler.
type sink struct{ h slog.Handler }

func toSlog(l hclog.Level) slog.Level {
	switch l {
	case hclog.Trace:
		return LevelTrace
	case hclog.Debug:
		return slog.LevelDebug
	case hclog.Warn:
		return slog.LevelWarn
	case hclog.Error:
		return slog.LevelError
	case hclog.Info, hclog.NoLevel, hclog.Off:
	}
	return slog.LevelInfo
}

// Accept implements hclog.SinkAdapter.
func (s *sink) Accept(name string, level hclog.Level, msg string, args ...any) {
	ctx, sl := context.Background(), toSlog(level)
	if level == hclog.Off || !s.h.Enabled(ctx, sl) {
		return
	}
	r := slog.NewRecord(time.Now(), sl, msg, 0)
	if name != "" {
		r.AddAttrs(slog.String("logger", name))
	}
	r.Add(plain(args)...)
	_ = s.h.Handle(ctx, r)
}

// plain converts log arguments such as hclog.Format and hclog.Hex to the text that they stand for,
// because slog would print their raw values.
func plain(args []any) []any {
	out := make([]any, len(args))
	for i, a := range args {
		switch v := a.(type) {
		case hclog.Format:
			out[i] = format(v)
		case hclog.Hex:
			out[i] = fmt.Sprintf("0x%x", int(v))
		case hclog.Octal:
			out[i] = fmt.Sprintf("0%o", int(v))
		case hclog.Binary:
			out[i] = fmt.Sprintf("0b%b", int(v))
		case hclog.Quote:
			out[i] = fmt.Sprintf("%q", string(v))
		default:
			out[i] = a
		}
	}
	return out
}

func format(f hclog.Format) string {
	if len(f) == 0 {
		return ""
	}
	pattern, ok := f[0].(string)
	if !ok {
		return fmt.Sprint(f...)
	}
	return fmt.Sprintf(pattern, f[1:]...)
}
