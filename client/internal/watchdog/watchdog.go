// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package watchdog distinguishes a hang from long work when a program has set no limit.
package watchdog

import (
	"context"
	"time"
)

// SeemsToHang ends the problem text in an instance's health report when the instance has made no
// progress for longer than [Limit] allows. Supervisors match this text, and the Python and
// TypeScript libraries send it too.
const SeemsToHang = "seems to hang"

// Quiet is the shortest time without progress that counts as a hang.
const Quiet = 20 * time.Second

// Long is the minimum time without progress that counts as a hang during work that a takeover could
// harm, such as an effect. During such work, Long applies instead of [Quiet].
const Long = 10 * time.Minute

// Limit returns the allowed time without progress, given the longest such period that has ended
// normally.
func Limit(longest time.Duration) time.Duration { return max(Quiet, 4*longest) }

// Tracker counts the effects in flight, which have the [Long] limit. It is safe for concurrent use.
type Tracker interface {
	// Running records an effect that is in flight until done is called.
	Running() (done func())
	// Begun records an effect that the program runs itself. The effect is in flight until Finished
	// is called with the same name, or until the step ends.
	Begun(name string)
	// Finished records the end of an effect that was passed to Begun.
	Finished(name string)
}

type trackerKey struct{}

// WithTracker returns a context whose effects are reported to t.
func WithTracker(ctx context.Context, t Tracker) context.Context {
	return context.WithValue(ctx, trackerKey{}, t)
}

// Track returns the tracker of ctx, or a tracker that does nothing.
func Track(ctx context.Context) Tracker {
	if t, ok := ctx.Value(trackerKey{}).(Tracker); ok {
		return t
	}
	return untracked{}
}

type untracked struct{}

func (untracked) Running() func() { return func() {} }
func (untracked) Begun(string)    {}
func (untracked) Finished(string) {}
