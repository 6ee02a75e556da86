// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package alert

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/hawserdb/hawser/cluster/leader"
	"github.com/hawserdb/hawser/fsm/alert"
	"github.com/hawserdb/hawser/internal/async"
)

const (
	// maxSignals is the max number of signals per request.
	maxSignals = 100
	// The pause between two requests starts at one second, which is Slack's rate limit. It doubles
	// after each failure, up to a minute.
	minPause, maxPause = time.Second, time.Minute
	// maxRetryAfter limits the wait that a receiver can ask for, because a corrected URL waits for it too.
	maxRetryAfter = 10 * time.Minute
)

// Sender posts signals. Set File before its first use.
type Sender struct {
	// File is the path of the file that holds the URL. It is read for each request. If File is
	// empty, the Sender does nothing.
	File string

	failure atomic.Value // a string
}

// Failure returns the error text of the last request. It returns "" if that request succeeded or no
// signal is pending.
func (s *Sender) Failure() string {
	text, _ := s.failure.Load().(string)
	return text
}

// Run is the [leader.Job] that posts signals.
func (s *Sender) Run(ctx context.Context, t leader.Term) {
	defer s.failure.Store("")
	var retryAfter time.Duration
	for pause := minPause; s.File != "" && async.Sleep(ctx, max(pause, retryAfter)); {
		err := s.send(ctx, t)
		retryAfter = 0
		if rejected, ok := errors.AsType[*statusError](err); ok {
			retryAfter = min(rejected.retryAfter, maxRetryAfter)
		}
		if err == nil || ctx.Err() != nil {
			pause = minPause
			s.failure.Store("")
			continue
		}
		if err.Error() != s.Failure() {
			t.Logger.WarnContext(ctx, "the webhook has not taken the signals; the node retries", "error", err)
		}
		pause = min(2*pause, maxPause)
		s.failure.Store(err.Error())
	}
}

// send posts the next signals, if there are any, and marks them as sent.
func (s *Sender) send(ctx context.Context, t leader.Term) error {
	generation, signals, err := unsent(t)
	if err != nil || len(signals) == 0 {
		return err
	}
	if err := post(ctx, s.File, messageOf(generation, signals)); err != nil {
		return err
	}
	set := &alert.Set{}
	for _, one := range signals {
		set.Sent = append(set.Sent, one.Key)
	}
	for { // a cluster that refuses writes must not make the receiver get the signals again
		if _, err := t.Submit(ctx, set); err == nil || !async.Sleep(ctx, minPause) {
			return err
		}
	}
}

func unsent(t leader.Term) (generation uint64, signals []alert.Signal, err error) {
	v, err := t.View()
	if err != nil {
		return 0, nil, err
	}
	counts, err := alert.Count(v.Tx())
	if err == nil && counts.Unsent > 0 && !v.State.Importing {
		signals, err = alert.Unsent(v.Tx(), maxSignals)
	}
	return v.State.Generation, signals, errors.Join(err, v.Close())
}
