// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package membership

import (
	"log/slog"
	"math/rand/v2"
	"time"
)

func orDefault(d, def time.Duration) time.Duration {
	if d <= 0 {
		return def
	}
	return d
}

func orDiscard(l *slog.Logger) *slog.Logger {
	if l == nil {
		return slog.New(slog.DiscardHandler)
	}
	return l
}

// jitter returns a random duration within 25% of d.
func jitter(d time.Duration) time.Duration { return d*3/4 + rand.N(d/2+1) }

// reporter logs the reason for a wait once per interval. It logs a changed reason sooner, but at
// most once per second.
type reporter struct {
	logger *slog.Logger
	every  time.Duration
	what   string
	last   string
	at     time.Time
}

func newReporter(logger *slog.Logger, every time.Duration, what string) *reporter {
	return &reporter{logger: logger, every: every, what: what}
}

func (r *reporter) log(waiting string) {
	changed := waiting != r.last && time.Since(r.at) >= time.Second
	if waiting == "" || !r.at.IsZero() && !changed && time.Since(r.at) < r.every {
		return
	}
	r.last, r.at = waiting, time.Now()
	r.logger.Info("membership waits", "what", r.what, "for", waiting)
}
