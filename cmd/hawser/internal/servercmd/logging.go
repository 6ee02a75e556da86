// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package servercmd

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/config"
)

// logLevel is a node's log level. It can change at run time if --log-level names a file.
type logLevel struct {
	value string // the value of --log-level: a level or a file name
	slog.LevelVar
}

// read sets the level from the flag's value, or from the file that the value names.
func (l *logLevel) read() error {
	level, err := parseLevel(l.value)
	if err == nil {
		l.Set(level)
		return nil
	}
	text, err := readLevel(l.value)
	if err != nil {
		return fmt.Errorf("--%s %q: expected debug, info, warn or error, or a file that contains one of them (%w)", flagLogLevel, l.value, err)
	}
	if text, err = config.Decode(text); err != nil {
		return fmt.Errorf("--%s: the file %s %w", flagLogLevel, l.value, err)
	}
	if level, err = parseLevel(string(text)); err != nil {
		return fmt.Errorf("--%s: the file %s must contain debug, info, warn or error", flagLogLevel, l.value)
	}
	l.Set(level)
	return nil
}

// parseLevel parses a log level. It also accepts "warning" for warn.
func parseLevel(text string) (level slog.Level, err error) {
	if text = strings.TrimSpace(text); strings.EqualFold(text, "warning") {
		return slog.LevelWarn, nil
	}
	return level, level.UnmarshalText([]byte(text))
}

func readLevel(file string) ([]byte, error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	return io.ReadAll(io.LimitReader(f, 100)) // 100 bytes are enough for any level name
}

// reload reads the level again and logs any change. On an error it keeps the current level.
func (l *logLevel) reload(ctx context.Context, log *slog.Logger) {
	before := l.Level()
	if err := l.read(); err != nil {
		log.Warn("failed to reload the log level", "level", before, "error", err)
	} else if l.Level() != before {
		log.Log(ctx, max(slog.LevelInfo, l.Level()), "log level changed", "from", before, "to", l.Level())
	}
}

// newLogger returns the node's logger.
func newLogger(w io.Writer, level slog.Leveler, format string) (*slog.Logger, error) {
	options := &slog.HandlerOptions{Level: level}
	switch format {
	case "text":
		return slog.New(slog.NewTextHandler(w, options)), nil
	case "json":
		return slog.New(slog.NewJSONHandler(w, options)), nil
	}
	return nil, cmdutil.UsageErrorf("--%s %q: expected text or json", flagLogFormat, format)
}
