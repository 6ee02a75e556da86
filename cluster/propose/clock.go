// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package propose

import (
	"slices"
	"sync"
	"time"
)

const (
	// maxSampleAge is the age after which a voter's clock sample is ignored.
	maxSampleAge = time.Minute
	// slewDivisor limits clock corrections to a tenth of the elapsed time.
	slewDivisor = 10
	// maxWall caps wall clock readings (at the year 2116), so that adding elapsed time cannot
	// overflow.
	maxWall = int64(1) << 62
)

// ClockConfig configures a [Clock].
type ClockConfig struct {
	// Self is this node's ID. Its wall clock is read directly, without Observe.
	Self string
	// Voters returns the IDs of the voters in the latest configuration. It is called often and must
	// return quickly.
	Voters func() []string
	// Wall reads this node's wall clock. The default is time.Now.
	Wall func() time.Time
	// monotonic reads a steady clock with an arbitrary origin. The default is the runtime's
	// monotonic clock.
	monotonic func() time.Duration
}

// Clock generates machine time on the leader. Machine time is the only time that the state machine
// sees.
//
// It advances with the leader's monotonic clock, slewed by at most 10% toward the lower median of
// the voters' wall clocks. Only Reset, which stamps a new leader's first entry, makes a larger
// step, and only forward. The median covers this node's clock and each voter's newest sample from
// the last minute. Without samples from a majority, the clock neither slews nor steps. So one wrong
// wall clock out of three has no effect, even if it is the leader's. A single voter depends on its
// own clock.
//
// A Clock is safe for concurrent use. The zero value is not usable.
type Clock struct {
	cfg ClockConfig

	mu      sync.Mutex
	now     int64         // the cluster's time (machine time) when the clock was last read, in Unix ns
	at      time.Duration // the monotonic clock's reading at the time in the field now
	samples map[string]sample
}

// sample is a voter's wall clock, with the local monotonic time at which it was received.
type sample struct {
	wall int64
	at   time.Duration
}

// NewClock returns a clock that starts at zero. Call Reset to set it.
func NewClock(cfg ClockConfig) *Clock {
	if cfg.Wall == nil {
		cfg.Wall = time.Now
	}
	if cfg.monotonic == nil {
		origin := time.Now()
		cfg.monotonic = func() time.Duration { return time.Since(origin) }
	}
	return &Clock{cfg: cfg, at: cfg.monotonic(), samples: make(map[string]sample)}
}

// Observe records a wall clock reading just received from a voter. It ignores non-voters and this
// node, whose clock is read directly.
func (c *Clock) Observe(voter string, wall time.Time) {
	voters := c.cfg.Voters()
	if voter == c.cfg.Self || !slices.Contains(voters, voter) {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.advanceLocked(voters) // advance the clock before storing the new sample, so that only the earlier samples correct the elapsed time
	for id := range c.samples {
		if !slices.Contains(voters, id) {
			delete(c.samples, id)
		}
	}
	c.samples[voter] = sample{wall: unixNano(wall), at: c.cfg.monotonic()}
}

// Stamp returns the current machine time in Unix nanoseconds. The result never decreases between
// calls of Reset.
func (c *Clock) Stamp() int64 {
	voters := c.cfg.Voters()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.advanceLocked(voters)
	return c.now
}

// Reset restarts the clock when this node becomes the leader, and returns the timestamp for the
// leader's first entry. The timestamp is the median of the voters' wall clocks if that median is
// known and later than previous. Otherwise the timestamp is previous, the last machine time.
func (c *Clock) Reset(previous time.Time) int64 {
	voters := c.cfg.Voters()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.now, c.at = unixNano(previous), c.cfg.monotonic()
	if median, ok := c.medianLocked(voters, c.at); ok {
		c.now = max(c.now, median)
	}
	return c.now
}

// Raise advances the clock to at least reached. A new leader calls it after its first entry is
// applied, because until then its state machine may lack the previous leader's last timestamps.
func (c *Clock) Raise(reached time.Time) {
	voters := c.cfg.Voters()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.advanceLocked(voters)
	c.now = max(c.now, unixNano(reached))
}

// advanceLocked advances the clock by the elapsed time plus the slew.
func (c *Clock) advanceLocked(voters []string) {
	at := c.cfg.monotonic()
	elapsed := int64(at - c.at)
	if elapsed <= 0 {
		return
	}
	next := c.now + elapsed
	if median, ok := c.medianLocked(voters, at); ok {
		limit := elapsed / slewDivisor
		next += min(max(median-next, -limit), limit)
	}
	c.now, c.at = next, at
}

// medianLocked returns the lower median of the voters' wall clocks, extrapolated to the monotonic
// time at. ok is false without samples from a majority.
func (c *Clock) medianLocked(voters []string, at time.Duration) (median int64, ok bool) {
	var array [9]int64 // avoids an allocation for typical clusters
	walls := array[:0]
	for _, voter := range voters {
		if voter == c.cfg.Self {
			walls = append(walls, unixNano(c.cfg.Wall()))
			continue
		}
		s, known := c.samples[voter]
		if age := at - s.at; known && age <= maxSampleAge {
			walls = append(walls, s.wall+int64(age))
		}
	}
	if len(walls) < len(voters)/2+1 {
		return 0, false
	}
	slices.Sort(walls)
	return walls[(len(walls)-1)/2], true
}

// unixNano returns t in unix nanoseconds, within [0, maxWall].
func unixNano(t time.Time) int64 {
	switch seconds := t.Unix(); {
	case seconds < 0:
		return 0
	case seconds >= maxWall/int64(time.Second):
		return maxWall
	}
	return t.UnixNano()
}
