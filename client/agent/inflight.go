// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import "time"

// inFlight counts the calls that get the extended hang limit. statusTracker.mu guards it.
type inFlight struct {
	effects, saves int
	// begun holds the effects that the current step began with BeginEffect.
	begun map[string]struct{}
}

func (v *vitals) inCallLocked() bool {
	return v.calls.effects+v.calls.saves+len(v.calls.begun) > 0
}

// track records progress and changes the calls in flight. A limit that the step has announced
// with [Turn.Progress] stays in force.
func (v *vitals) track(change func(*inFlight)) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.learnLocked()
	v.gotOn = time.Now()
	change(&v.calls)
}

// Running implements watchdog.Tracker.
func (v *vitals) Running() (done func()) {
	v.track(func(c *inFlight) { c.effects++ })
	return func() { v.track(func(c *inFlight) { c.effects-- }) }
}

// Begun implements watchdog.Tracker.
func (v *vitals) Begun(name string) {
	v.track(func(c *inFlight) {
		if c.begun == nil {
			c.begun = map[string]struct{}{}
		}
		c.begun[name] = struct{}{}
	})
}

// Finished implements watchdog.Tracker.
func (v *vitals) Finished(name string) { v.track(func(c *inFlight) { delete(c.begun, name) }) }

// saving records a save in the middle of a step, until done is called. A failed save does not count
// as progress.
func (v *vitals) saving() (done func()) {
	v.track(func(c *inFlight) { c.saves++ })
	return func() {
		v.mu.Lock()
		defer v.mu.Unlock()
		v.calls.saves--
	}
}

// hasEffects reports whether the function of an effect is running, or its result is being recorded.
func (v *vitals) hasEffects() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.calls.effects > 0
}
