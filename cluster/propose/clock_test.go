// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package propose

import (
	"testing"
	"time"
)

// bench is a Clock in a controlled environment, with a true time and a wall clock offset for each
// voter.
type bench struct {
	clock  *Clock
	voters []string
	mono   time.Duration
	off    map[string]time.Duration
}

var epoch = time.Unix(1_800_000_000, 0)

func newBench(voters ...string) *bench {
	b := &bench{voters: voters, off: make(map[string]time.Duration)}
	b.clock = NewClock(ClockConfig{
		Self:      "a",
		Voters:    func() []string { return b.voters },
		Wall:      func() time.Time { return b.wall("a") },
		monotonic: func() time.Duration { return b.mono },
	})
	return b
}

func (b *bench) truth() time.Time            { return epoch.Add(b.mono) }
func (b *bench) wall(voter string) time.Time { return b.truth().Add(b.off[voter]) }

func (b *bench) observe(voters ...string) {
	for _, v := range voters {
		b.clock.Observe(v, b.wall(v))
	}
}

// pass advances time with one round of samples per second, and checks that machine time never
// decreases and stays within the slew limits.
func (b *bench) pass(t *testing.T, d time.Duration, answering ...string) {
	t.Helper()
	for range d / time.Second {
		before := b.clock.Stamp()
		b.mono += time.Second
		b.observe(answering...)
		step := time.Duration(b.clock.Stamp() - before)
		if step < 900*time.Millisecond || step > 1100*time.Millisecond {
			t.Fatalf("machine time moved by %v in a second", step)
		}
	}
}

// error returns how far machine time is ahead of the true time.
func (b *bench) error() time.Duration { return time.Duration(b.clock.Stamp() - b.truth().UnixNano()) }

// Claim: with three voters, no single wrong wall clock affects machine time when a leader starts or
// in the following hour, whichever clock it is and however wrong.
func TestClock_OneWrongClockOfThreeChangesNothing(t *testing.T) {
	for name, off := range map[string]time.Duration{
		"an hour ahead": time.Hour, "an hour behind": -time.Hour,
		"ten years ahead": 87600 * time.Hour, "ten years behind": -87600 * time.Hour,
		"centuries ahead": 1<<63 - 1, "before 1970": -1 << 63,
	} {
		for _, wrong := range []string{"a", "b", "c"} {
			t.Run(name+" on "+wrong, func(t *testing.T) {
				b := newBench("a", "b", "c")
				b.off[wrong] = off
				b.observe("b", "c")
				b.clock.Reset(b.truth().Add(-time.Minute))
				b.pass(t, time.Hour, "b", "c")
				if e := b.error(); e != 0 {
					t.Errorf("machine time is off by %v, want 0", e)
				}
			})
		}
	}
}

// Claim: with one voter silent, the lower of the other two clocks applies, so a fast clock still
// has no effect.
func TestClock_WrongClockAheadWithOneVoterSilentChangesNothing(t *testing.T) {
	b := newBench("a", "b", "c")
	b.off["b"] = 24 * time.Hour
	b.observe("b")
	b.clock.Reset(b.truth())
	b.pass(t, 10*time.Minute, "b")
	if e := b.error(); e != 0 {
		t.Errorf("machine time is off by %v, want 0", e)
	}
}

// Claim: the clock slews toward the time that two of three voters agree on, at 10% in either
// direction, and then stays there.
func TestClock_SlewsTowardTheMedianByATenth(t *testing.T) {
	for _, off := range []time.Duration{30 * time.Second, -30 * time.Second} {
		b := newBench("a", "b", "c")
		b.observe("b", "c")
		b.clock.Reset(b.truth())
		b.off["a"], b.off["b"] = off, off
		b.observe("b", "c")
		b.pass(t, 100*time.Second, "b", "c")
		if e := b.error(); e != off/3 {
			t.Errorf("offset %v: after 100 s machine time is off by %v, want %v", off, e, off/3)
		}
		b.pass(t, 300*time.Second, "b", "c")
		if e := b.error(); e != off {
			t.Errorf("offset %v: after 400 s machine time is off by %v, want all of it", off, e)
		}
	}
}

// Claim: a voter's clock reading is valid for one minute. Without readings from a majority, the
// cluster clock is not corrected gradually, and Reset does not move it forward.
func TestClock_StaleAnswersDoNotCount(t *testing.T) {
	b := newBench("a", "b", "c")
	b.clock.Reset(b.truth())
	b.off["a"], b.off["b"] = time.Hour, time.Hour
	b.observe("b")
	b.pass(t, 60*time.Second)
	if e := b.error(); e != 6*time.Second {
		t.Errorf("after a minute machine time is off by %v, want 6s", e)
	}
	b.pass(t, 10*time.Minute)
	if e := b.error(); e != 6*time.Second {
		t.Errorf("stale answers moved machine time: off by %v, want 6s", e)
	}
	if _, known := median(b.clock); known {
		t.Error("a median is known without a majority of fresh answers")
	}
	previous := b.truth().Add(-time.Hour)
	if got := b.clock.Reset(previous); got != previous.UnixNano() {
		t.Errorf("Reset without a majority steps to %v, want %v", time.Unix(0, got), previous)
	}
}

// Claim: Reset moves the cluster clock forward to the median of the voters' clocks, and never sets
// it before the state machine's time.
func TestClock_ResetStepsForwardOnly(t *testing.T) {
	for name, c := range map[string]struct{ previous, want time.Duration }{
		"machine behind": {-time.Hour, 0},
		"machine equal":  {0, 0},
		"machine ahead":  {time.Hour, time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench("a", "b", "c")
			b.observe("b", "c")
			got := b.clock.Reset(b.truth().Add(c.previous))
			if want := b.truth().Add(c.want).UnixNano(); got != want {
				t.Errorf("Reset gives %v, want %v", time.Unix(0, got), time.Unix(0, want))
			}
			b.pass(t, time.Minute, "b", "c")
		})
	}
	b := newBench("a", "b", "c")
	b.observe("b", "c")
	if got := b.clock.Reset(time.Time{}); got != b.truth().UnixNano() {
		t.Errorf("the first leader of all starts at %v, want the median", time.Unix(0, got))
	}
}

// Claim: if a new leader's state machine was behind at the start of its term, its clock still
// continues from the previous leader's time. Calling Raise with an earlier time has no effect.
func TestClock_RaiseContinuesThePredecessor(t *testing.T) {
	b := newBench("a", "b", "c")
	b.clock.Reset(b.truth())
	reached := b.truth().Add(time.Minute)
	b.clock.Raise(reached)
	b.clock.Raise(reached.Add(-time.Second))
	if got := b.clock.Stamp(); got != reached.UnixNano() {
		t.Errorf("clock at %v, want %v", time.Unix(0, got), reached)
	}
	b.mono += time.Second
	if got := b.clock.Stamp(); got != reached.Add(time.Second).UnixNano() {
		t.Errorf("clock at %v a second later", time.Unix(0, got))
	}
}

// Claim: across leader changes, with separate monotonic clocks and one wrong wall clock, machine
// time never decreases and never drifts from the true time.
func TestClock_LeaderChange(t *testing.T) {
	machine := time.Time{}
	off := map[string]time.Duration{"b": -9 * time.Hour}
	for i, origin := range []time.Duration{0, 77 * time.Hour, 3 * time.Second} {
		b := newBench("a", "b", "c")
		truth := epoch.Add(time.Duration(i) * time.Hour)
		b.off = off
		b.clock.cfg.monotonic = func() time.Duration { return origin + b.mono }
		b.clock.cfg.Wall = func() time.Time { return truth.Add(b.mono) }
		for range 1800 {
			b.clock.Observe("b", truth.Add(b.mono+off["b"]))
			b.clock.Observe("c", truth.Add(b.mono))
			if b.mono == 0 {
				if stamp := b.clock.Reset(machine); stamp < unixNano(machine) {
					t.Fatalf("leader %d starts at %v, before %v", i, time.Unix(0, stamp), machine)
				}
			}
			machine = time.Unix(0, max(unixNano(machine), b.clock.Stamp()))
			if got := machine.Sub(truth.Add(b.mono)); got != 0 {
				t.Fatalf("leader %d after %v: machine time is off by %v", i, b.mono, got)
			}
			b.mono += time.Second
		}
	}
}

// Claim: with a single voter, machine time follows that voter's wall clock, no faster than the slew
// allows.
func TestClock_SingleVoterFollowsItsOwnClock(t *testing.T) {
	b := newBench("a")
	b.off["a"] = -time.Hour
	if got, want := b.clock.Reset(time.Time{}), b.wall("a").UnixNano(); got != want {
		t.Errorf("starts at %v, want its own clock", time.Unix(0, got))
	}
	b.off["a"] += 10 * time.Second
	b.pass(t, 100*time.Second)
	if e := b.error(); e != -time.Hour+10*time.Second {
		t.Errorf("off by %v, want -1h+10s", e)
	}
}

// Claim: only voters in the current configuration count.
func TestClock_OnlyVotersCount(t *testing.T) {
	b := newBench("a", "b", "c")
	b.off["x"], b.off["b"], b.off["c"] = time.Hour, time.Minute, time.Minute
	b.observe("x", "b", "c")
	if m, ok := median(b.clock); !ok || !m.Equal(b.wall("b")) {
		t.Errorf("median %v %v, want that of b and c", m, ok)
	}
	b.voters = []string{"a", "d", "e"}
	if _, ok := median(b.clock); ok {
		t.Error("answers of former voters make a majority")
	}
	b.observe("d")
	if len(b.clock.samples) != 1 {
		t.Errorf("%d answers kept, want those of voters only", len(b.clock.samples))
	}
}

// Claim: the cluster's time never decreases, even if the monotonic clock stalls and one voter
// reports its clock before each timestamp is taken.
func FuzzClock_NeverGoesBack(f *testing.F) {
	f.Add([]byte{0, 1, 2, 250, 17, 3, 99, 200, 1, 1})
	f.Fuzz(func(t *testing.T, script []byte) {
		b := newBench("a", "b", "c")
		last := b.clock.Reset(epoch)
		for i := 0; i+2 < len(script); i += 3 {
			b.mono += time.Duration(script[i]) * 37 * time.Millisecond
			voter := b.voters[int(script[i+1])%3]
			b.off[voter] = time.Duration(int8(script[i+2])) * time.Hour * 1000
			b.observe(voter)
			stamp := b.clock.Stamp()
			if stamp < last {
				t.Fatalf("step %d: stamp %d after %d", i, stamp, last)
			}
			last = stamp
		}
	})
}

// Claim: a voter's clock reading corrects only the time that passes after the reading, however long
// ago the last timestamp was taken.
func TestClock_AnswersGovernOnlyWhatFollows(t *testing.T) {
	b := newBench("a", "b", "c")
	b.observe("b", "c")
	b.clock.Reset(b.truth())
	for range 1000 {
		b.mono += time.Second
		b.observe("b", "c")
	}
	b.off["a"], b.off["b"], b.off["c"] = time.Hour, time.Hour, time.Hour
	b.observe("b", "c")
	if e := b.error(); e != 0 {
		t.Errorf("machine time is off by %v at once", e)
	}
}

func median(c *Clock) (time.Time, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	median, ok := c.medianLocked(c.cfg.Voters(), c.cfg.monotonic())
	return time.Unix(0, median), ok
}
