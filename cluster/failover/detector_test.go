// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package failover

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser/cluster/consensus"
	"github.com/hawserdb/hawser/cluster/policy"
	"github.com/hawserdb/hawser/internal/async"
)

var errRefused = errors.New("refused")

// world fakes the environment of a detector that runs on n2. The cluster consists of n1, n2 and n3,
// and n1 is the leader.
type world struct {
	mu       sync.Mutex
	refused  bool
	resets   int // number of dials that fail before the listener is closed
	boot     uint64
	lines    []*fakeConn
	gossip   policy.Liveness
	answered map[string]float64 // fraction of probes answered; 1 for missing keys
	contact  time.Time
	beating  bool // simulates continuous Raft heartbeats from the leader
	mute     bool
	isQuiet  bool          // no gossip packet has arrived since contact
	distance time.Duration // the round trip
	resumed  time.Time     // the end of the last pause of n2
	agrees   bool
	standing consensus.ElectionState
	attempts []time.Time
	pings    int
	changed  chan struct{}
}

type fakeConn struct {
	boot uint64
	once sync.Once
	done chan struct{}
}

func (l *fakeConn) Done() <-chan struct{} { return l.done }
func (l *fakeConn) BootID() uint64        { return l.boot }
func (l *fakeConn) Close()                { l.once.Do(func() { close(l.done) }) }

func newWorld() *world {
	return &world{
		boot: 1, gossip: policy.Alive, beating: true, agrees: true, distance: time.Millisecond,
		standing: consensus.ElectionState{Term: 5, Leader: "n1"},
	}
}

func (w *world) do(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

// kill ends the process of n1, which closes its connections.
func (w *world) kill() {
	w.do(func() {
		w.refused, w.beating, w.contact = true, false, time.Now()
		for _, l := range w.lines {
			l.Close()
		}
	})
}

// ping takes a round trip. While the leader is mute, the response is delayed and not lost, as with TCP.
func (w *world) ping(ctx context.Context, _ string) error {
	var delay time.Duration
	w.do(func() { delay = w.distance; w.pings++ })
	for mute := true; mute && ctx.Err() == nil; delay = time.Millisecond {
		async.Sleep(ctx, delay)
		w.do(func() { mute = w.mute })
	}
	return ctx.Err()
}

func (w *world) start(t *testing.T) *Detector {
	t.Helper()
	d := New(Config{
		Self: "n2", Voters: func() []string { return []string{"n1", "n2", "n3"} }, Fetching: func() bool { return false },
		Changed: w.changed, Logger: slog.New(slog.DiscardHandler), LastEntry: func() (uint64, uint64) { return 5, 100 },
		Standing: func() (s consensus.ElectionState) {
			w.do(func() {
				s = w.standing
				if s.Contact = w.contact; w.beating {
					s.Contact = time.Now()
				}
			})
			return s
		},
		Liveness: func(id string) (l policy.Liveness) {
			if id != "n1" {
				return policy.Alive
			}
			w.do(func() { l = w.gossip })
			return l
		},
		Answered: func(id string) (part float64) {
			w.do(func() {
				var ok bool
				if part, ok = w.answered[id]; !ok {
					part = 1
				}
			})
			return part
		},
		Dial: func(_ context.Context, id string) (LivenessConn, error) {
			w.mu.Lock()
			defer w.mu.Unlock()
			if id != "n1" {
				t.Errorf("line to %s", id)
			}
			if w.resets > 0 {
				w.resets--
				return nil, errors.New("connection reset")
			}
			if w.refused {
				return nil, errRefused
			}
			l := &fakeConn{boot: w.boot, done: make(chan struct{})}
			w.lines = append(w.lines, l)
			return l, nil
		},
		Quiet: func(string) (quiet time.Duration) {
			w.do(func() {
				if w.isQuiet {
					quiet = time.Since(w.contact)
				}
			})
			return quiet
		},
		RoundTrip: func() (d time.Duration) {
			w.do(func() { d = w.distance })
			return d
		},
		Resumed: func() (at time.Time) {
			w.do(func() { at = w.resumed })
			return at
		},
		Refused: func(err error) bool { return errors.Is(err, errRefused) },
		Ping:    w.ping,
		Ask: func(_ context.Context, voter, leader string, term uint64) (a policy.Answer, err error) {
			if voter != "n3" || leader != "n1" || term != 5 {
				t.Errorf("%s is asked about %s of term %d", voter, leader, term)
			}
			w.do(func() { a = policy.Answer{Term: 5, Suspects: w.agrees, Log: policy.Log{Term: 5, Index: 99}} })
			return a, nil
		},
		Campaign: func(_ context.Context, term uint64) error {
			w.do(func() { w.attempts = append(w.attempts, time.Now()) })
			if term != 5 {
				t.Errorf("stands in term %d", term)
			}
			return nil
		},
	})
	t.Cleanup(d.Close)
	return d
}

// Claim: each kind of leader failure causes an election within the expected time, and a false alarm
// causes none. Method: in virtual time, run for five seconds, inject the fault, and run for ten
// more seconds.
func TestDetector_Faults(t *testing.T) {
	const never = time.Duration(-1)
	for name, c := range map[string]struct {
		fault        func(*world)
		from, within time.Duration
	}{
		"nothing happens": {func(*world) {}, never, 0},
		"killed":          {(*world).kill, 0, 10 * time.Millisecond},
		"killed, the listener closes last": {func(w *world) {
			w.do(func() { w.resets = 2 })
			w.kill()
		}, 0, 10 * time.Millisecond},
		"killed, another voter notices 3 ms later": {func(w *world) {
			w.agrees = false
			w.kill()
			time.AfterFunc(3*time.Millisecond, func() { w.do(func() { w.agrees = true }) })
		}, 3 * time.Millisecond, 10 * time.Millisecond},
		"killed, one sees it late": {func(w *world) {
			w.agrees = false
			w.kill()
			time.AfterFunc(300*time.Millisecond, func() { w.do(func() { w.agrees = true }) })
		}, 300 * time.Millisecond, 330 * time.Millisecond},
		"killed, nobody agrees": {func(w *world) { w.kill(); w.do(func() { w.agrees = false }) }, never, 0},
		"restarted at once": {func(w *world) {
			w.do(func() {
				w.boot, w.beating, w.contact = 2, false, time.Now()
				for _, l := range w.lines {
					l.Close()
				}
			})
		}, 0, 10 * time.Millisecond},
		"connection lost, process lives": {func(w *world) {
			w.do(func() {
				for _, l := range w.lines {
					l.Close()
				}
			})
		}, never, 0},
		"frozen": {func(w *world) {
			w.do(func() { w.beating, w.contact, w.mute = false, time.Now(), true })
			time.AfterFunc(750*time.Millisecond, func() { w.do(func() { w.gossip = policy.Dead }) })
		}, 750 * time.Millisecond, 830 * time.Millisecond},
		"frozen, and not yet dead in gossip": {func(w *world) {
			w.do(func() { w.beating, w.contact, w.mute, w.isQuiet = false, time.Now(), true, true })
		}, 700 * time.Millisecond, 760 * time.Millisecond},
		"only its gossip arrives": {func(w *world) { w.do(func() { w.beating, w.contact, w.mute = false, time.Now(), true }) }, never, 0},
		"poor links": {func(w *world) {
			w.do(func() { w.mute, w.answered = true, map[string]float64{"n1": 0.4} })
			time.AfterFunc(700*time.Millisecond, func() { w.do(func() { w.mute = false }) })
		}, 500 * time.Millisecond, 620 * time.Millisecond},
		"poor links, seen by a node that was paused": {func(w *world) {
			w.do(func() { w.mute, w.answered, w.resumed = true, map[string]float64{"n1": 0.4}, time.Now() })
			time.AfterFunc(700*time.Millisecond, func() { w.do(func() { w.mute = false }) })
			time.AfterFunc(2*time.Second, func() { w.do(func() { w.answered = nil }) })
		}, never, 0},
		"links that stay poor after a pause": {func(w *world) {
			w.do(func() { w.mute, w.answered, w.resumed = true, map[string]float64{"n1": 0.4}, time.Now() })
		}, pingDelayWindow, pingDelayWindow + checkInterval},
		"paused together with the leader": {func(w *world) {
			w.do(func() { w.beating, w.contact, w.mute, w.isQuiet = false, time.Now(), true, true })
			time.AfterFunc(650*time.Millisecond, func() { w.do(func() { w.resumed = time.Now() }) })
			time.AfterFunc(900*time.Millisecond, func() { w.do(func() { w.beating, w.mute, w.isQuiet = true, false, false }) })
		}, never, 0},
		"killed while this node's disk stalls": {func(w *world) {
			w.do(func() { w.standing.Appending = time.Second })
			w.kill()
			time.AfterFunc(time.Second, func() { w.do(func() { w.standing.Appending = 0 }) })
		}, time.Second, time.Second + checkInterval},
		"one retransmission between regions": {func(w *world) {
			w.do(func() { w.distance = 200 * time.Millisecond })
			w.do(func() { w.mute, w.answered = true, map[string]float64{"n1": 0.5} })
			time.AfterFunc(625*time.Millisecond, func() { w.do(func() { w.mute = false }) })
		}, never, 0},
		"links that become poor": {func(w *world) {
			w.do(func() { w.mute, w.answered = true, map[string]float64{"n1": 0.7} })
			time.AfterFunc(time.Second, func() { w.do(func() { w.answered["n1"] = 0.5 }) })
		}, time.Second, 1120 * time.Millisecond},
		"links that lose a few packets": {func(w *world) {
			w.do(func() { w.mute, w.answered = true, map[string]float64{"n1": 0.7} })
		}, never, 0},
		"links so poor that gossip gives up": {func(w *world) {
			w.do(func() { w.mute, w.gossip = true, policy.Dead })
			time.AfterFunc(700*time.Millisecond, func() { w.do(func() { w.mute = false }) })
		}, 500 * time.Millisecond, 620 * time.Millisecond},
		"short of processor": {func(w *world) { w.do(func() { w.answered = map[string]float64{"n1": 0.4} }) }, never, 0},
		"poor links of all": {func(w *world) {
			w.do(func() { w.mute, w.answered = true, map[string]float64{"n1": 0.4, "n3": 0.7} })
			time.AfterFunc(700*time.Millisecond, func() { w.do(func() { w.mute = false }) })
		}, never, 0},
		"a disk that stalls": {func(w *world) { w.do(func() { w.beating, w.contact = false, time.Now() }) }, never, 0},
		"gossip alone":       {func(w *world) { w.do(func() { w.gossip = policy.Dead }) }, never, 0},
		"gossip and silence, but it answers": {func(w *world) {
			w.do(func() { w.gossip, w.beating, w.contact = policy.Dead, false, time.Now() })
		}, never, 0},
		"frozen for half a second": {func(w *world) {
			w.do(func() { w.beating, w.contact, w.mute = false, time.Now(), true })
			time.AfterFunc(500*time.Millisecond, func() { w.do(func() { w.beating, w.mute = true, false }) })
		}, never, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld()
				w.start(t)
				time.Sleep(5 * time.Second)
				if w.pings != 0 || len(w.attempts) != 0 {
					t.Fatalf("%d pings and %d attempts before the fault", w.pings, len(w.attempts))
				}
				begin := time.Now()
				c.fault(w)
				time.Sleep(10 * time.Second)
				w.mu.Lock()
				defer w.mu.Unlock()
				if c.from == never {
					if len(w.attempts) != 0 {
						t.Fatalf("stands for election after %s", w.attempts[0].Sub(begin))
					}
					return
				}
				if len(w.attempts) == 0 {
					t.Fatal("does not stand for election")
				}
				if after := w.attempts[0].Sub(begin); after < c.from || after > c.within {
					t.Errorf("stands after %s, want %s to %s", after, c.from, c.within)
				}
				for i := 1; i < len(w.attempts); i++ {
					if gap := w.attempts[i].Sub(w.attempts[i-1]); gap < time.Second {
						t.Errorf("stands again after %s", gap)
					}
				}
			})
		})
	}
}

// Claim: a refused dial causes no election unless the detector has reached the leader's process
// before, because the address may be stale.
func TestDetector_AddressThatWasNeverRight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		w.refused = true
		d := w.start(t)
		time.Sleep(5 * time.Second)
		if len(w.attempts) != 0 || len(d.Notes()) != 0 {
			t.Errorf("%d attempts, notes %q", len(w.attempts), d.Notes())
		}
	})
}

// Claim: when another node asks whether the leader has failed, the detector answers from its own
// observations. It discards those observations when the leader changes.
func TestDetector_AnswersAndFollows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		w.agrees = false
		d := w.start(t)
		time.Sleep(time.Second)
		if a := d.Answer("n1", 5); a.Suspects || a.Voter != "n2" || !a.MayLead {
			t.Errorf("of a leader that lives: %+v", a)
		}
		w.kill()
		time.Sleep(100 * time.Millisecond)
		if a := d.Answer("n1", 5); !a.Suspects || a.Log != (policy.Log{Term: 5, Index: 100}) {
			t.Errorf("of one that was killed: %+v", a)
		}
		if len(d.Notes()) == 0 {
			t.Error("no notes about a leader that is gone")
		}
		w.do(func() {
			w.refused, w.beating = false, true
			w.standing.Term = 6
		})
		time.Sleep(200 * time.Millisecond)
		if a := d.Answer("n1", 6); a.Suspects || len(d.Notes()) != 0 {
			t.Errorf("of the same one, elected anew: %+v, notes %q", a, d.Notes())
		}
	})
}

// A detector that does not poll a healthy leader starts the election as early as one that polls.
func TestDetector_CalmPeriodsDelayNoElection(t *testing.T) {
	for phase := time.Duration(0); phase < pingAfter; phase += 35 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld()
			w.changed, w.standing.Leader = make(chan struct{}, 1), ""
			w.start(t)
			time.Sleep(time.Second + phase)
			w.do(func() { w.standing.Leader = "n1" })
			w.changed <- struct{}{}
			synctest.Wait()
			w.do(func() {
				if len(w.lines) != 1 {
					t.Errorf("%d liveness connections right after the election, want 1", len(w.lines))
				}
			})
			time.Sleep(time.Second + phase)
			frozen := time.Now()
			w.do(func() { w.beating, w.contact, w.mute, w.gossip = false, frozen, true, policy.Dead })
			time.Sleep(time.Second)
			w.do(func() {
				if limit := pingAfter + policy.MuteAfter + 2*checkInterval; len(w.attempts) == 0 || w.attempts[0].Sub(frozen) > limit {
					t.Errorf("frozen at %v: elections at %v, want one within %v", frozen, w.attempts, limit)
				}
			})
		})
	}
}

// Claim: a node whose own pings pass agrees with another voter's suspicion, and campaigns, only if the
// leader of that term misses its probes and the other voters do not.
func TestDetector_SharesSuspicion(t *testing.T) {
	for name, c := range map[string]struct {
		answered map[string]float64
		term     uint64
		want     bool
	}{
		"poor leader":  {answered: map[string]float64{"n1": 0.5}, term: 5, want: true},
		"few losses":   {answered: map[string]float64{"n1": 0.7}, term: 5},
		"all are poor": {answered: map[string]float64{"n1": 0.5, "n3": 0.5}, term: 5},
		"earlier term": {answered: map[string]float64{"n1": 0.5}, term: 4},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld()
			w.answered = c.answered
			d := w.start(t)
			campaigns := func() (n int) {
				synctest.Wait()
				w.do(func() { n = len(w.attempts) })
				return n
			}
			time.Sleep(5 * time.Second)
			if campaigns() > 0 {
				t.Fatalf("%s: campaigned before any voter asked", name)
			}

			answer := d.Answer("n1", c.term)
			if n := campaigns(); answer.Suspects != c.want || (n > 0) != c.want {
				t.Errorf("%s: answered %+v, and campaigned %d times", name, answer, n)
			}
		})
	}
}
