// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/testutil"
)

// driver applies commands to a machine, each in its own log entry.
type driver struct {
	tb    testing.TB
	m     *Machine
	index uint64
	now   int64
}

func newDriver(tb testing.TB) *driver {
	tb.Helper()
	m, err := Open(tb.TempDir(), Options{})
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() {
		if err := m.Close(); err != nil {
			tb.Error(err)
		}
	})
	return &driver{tb: tb, m: m}
}

// results applies commands in one entry.
func (d *driver) results(commands ...Command) []table.Result {
	d.tb.Helper()
	var encoded [][]byte
	for _, c := range commands {
		encoded = append(encoded, AppendCommand(nil, c))
	}
	d.index++
	out, err := d.m.Apply([]Entry{{Index: d.index, Term: 1, Kind: EntryCommand, Data: AppendBatch(nil, BatchID{}, d.now, encoded)}})
	if err != nil {
		d.tb.Fatal(err)
	}
	return out[0].Results
}

// must applies a command, and fails the test if the command is rejected.
func (d *driver) must(c Command) table.Result {
	d.tb.Helper()
	res := d.results(c)[0]
	if res.Err != nil {
		d.tb.Fatalf("%T %+v: %v", c, c, res.Err)
	}
	return res
}

// view calls f with a view of the newest state.
func (d *driver) view(f func(*View)) {
	d.tb.Helper()
	v, err := d.m.View()
	if err != nil {
		d.tb.Fatal(err)
	}
	f(v)
	if err := v.Close(); err != nil {
		d.tb.Fatal(err)
	}
}

// save saves a small, unique state.
func (d *driver) save(id hawser.AgentID) table.Result {
	d.tb.Helper()
	state := fmt.Appendf(nil, "state of %s after %d", id, d.index)
	var nonce hawser.Nonce
	binary.BigEndian.PutUint64(nonce[:], d.index+1)
	var seen uint64
	d.view(func(v *View) {
		a, err := v.Agent(id)
		if err != nil && !errors.Is(err, hawser.ErrNotFound) {
			d.tb.Fatal(err)
		}
		seen = a.Head
	})
	return d.must(&history.Save{Agent: id, Request: history.Request{Nonce: nonce, Seen: seen}, SHA256: sha256.Sum256(state), Content: record.EncodeKeyframe(state)})
}

func inDefault(name string) hawser.AgentID {
	return hawser.AgentID{Namespace: "default", Name: name}
}

// Claim: a scan finds exactly the versions that the rules do not keep, whichever strategy it uses,
// and nothing is due after pruning them. Method: random histories with pins, bad versions, gaps and
// saves after a delete, compared with a naive implementation of the rules.
func TestView_PrunableMatchesRules(t *testing.T) {
	seed := testutil.Seed(t)
	rng := rand.New(rand.NewPCG(seed, 2))
	due := 0
	for round := range 12 {
		d := newDriver(t)
		id := inDefault("crew/a")
		d.now = int64(1e18)
		if round%3 == 0 {
			d.save(id)
			d.must(&history.Delete{Agent: id, Request: history.Request{Nonce: hawser.Nonce{1}, Seen: 1}})
		}
		step := int64(time.Minute) << rng.IntN(9)
		for range 5 {
			for range 1 + rng.IntN(40) {
				d.now += rng.Int64N(step)
				n := d.save(id)
				switch rng.IntN(12) {
				case 0:
					d.must(&history.Pin{Agent: id, Number: n.Number, Pinned: true})
				case 1:
					d.must(&history.MarkBad{Agent: id, Number: n.Number, SHA256: n.Version.SHA256})
				}
			}
			rules := someRules(rng, time.Duration(40*step))
			d.must(&history.SetRetention{Namespace: "default", Prefix: "crew", Rules: &rules})
			due += d.pruneByRules(id, rules)
		}
	}
	if due == 0 {
		t.Error("nothing was ever due: the test shows nothing")
	}
}

// pruneByRules checks which versions the retention rules allow to be removed, prunes them, and
// returns their number.
func (d *driver) pruneByRules(id hawser.AgentID, rules hawser.Retention) int {
	d.tb.Helper()
	now := time.Unix(0, d.now)
	var item history.Prunable
	var stamp uint64
	var want []uint64
	d.view(func(v *View) {
		var err error
		if item, err = v.Prunable(id, now); err != nil {
			d.tb.Fatal(err)
		}
		all, err := v.Versions(id, 0, hawser.MaxPage)
		if a, _ := v.Agent(id); err != nil || uint64(len(all)) != a.Versions {
			d.tb.Fatalf("the agent counts %d versions, there are %d, %v", a.Versions, len(all), err)
		}
		want = dueOf(all, rules, now)
		stamp = v.RetentionStamp()
		items, _, more, err := v.PruneScan(hawser.AgentID{}, 0, now)
		if err != nil || more || len(items) != min(1, len(want)) || len(want) > 0 && items[0].Versions != item.Versions {
			d.tb.Fatalf("scan: %+v, more %v, %v; the agent: %+v", items, more, err, item)
		}
		dry, _, _, err := v.PruneDryRun("default", "crew", &rules, hawser.AgentID{}, 0, now)
		if err != nil || len(dry) != len(items) || len(dry) > 0 && (dry[0].Versions != item.Versions || dry[0].Bytes != item.Bytes || dry[0].Ranges != nil) {
			d.tb.Fatalf("dry run: %+v, %v, want %+v", dry, err, items)
		}
	})
	if got := numbers(item.Ranges); !slices.Equal(got, want) || item.Versions != uint64(len(want)) {
		d.tb.Fatalf("%+v at %v: due %v, want %v", rules, now, item, want)
	}
	if len(want) == 0 {
		return 0
	}
	if res := d.must(&history.Prune{Agent: id, Ranges: item.Ranges, Stamp: stamp}); res.Pruned != item.Versions {
		d.tb.Fatalf("pruned %d of %+v", res.Pruned, item)
	}
	d.view(func(v *View) {
		if again, err := v.Prunable(id, now); err != nil || again.Versions != 0 {
			d.tb.Fatalf("after the prune: %+v, %v", again, err)
		}
	})
	return len(want)
}

// dueOf returns the numbers of the versions, newest first, that the rules do not keep.
func dueOf(versions []hawser.Version, rules hawser.Retention, now time.Time) (due []uint64) {
	left, last := [...]uint64{rules.KeepLast, rules.KeepHourly, rules.KeepDaily, rules.KeepWeekly}, [4]string{}
	restorable := false
	for i, v := range versions {
		kept := i == 0 || rules.KeepsAll() || v.Pinned || rules.KeepWithin > 0 && !v.CreatedAt.Before(now.Add(-rules.KeepWithin))
		if v.State == hawser.VersionLive && !restorable {
			kept, restorable = true, true
		}
		year, week := v.CreatedAt.ISOWeek()
		periods := [...]string{fmt.Sprint(v.Number), v.CreatedAt.Format("2006-01-02 15"), v.CreatedAt.Format(time.DateOnly), fmt.Sprint(year, week)}
		for rule, period := range periods {
			if left[rule] > 0 && last[rule] != period {
				left[rule], last[rule], kept = left[rule]-1, period, true
			}
		}
		if !kept {
			due = append(due, v.Number)
		}
	}
	slices.Reverse(due)
	return due
}

func someRules(rng *rand.Rand, span time.Duration) hawser.Retention {
	rules := hawser.Retention{KeepLast: rng.Uint64N(20) * rng.Uint64N(2), KeepHourly: rng.Uint64N(20) * rng.Uint64N(2), KeepDaily: rng.Uint64N(20) * rng.Uint64N(2)}
	rules.KeepWeekly, rules.KeepWithin = rng.Uint64N(20)*rng.Uint64N(2), time.Duration(rng.Int64N(int64(span)+1)*rng.Int64N(2))
	return rules
}

func numbers(ranges []history.NumberRange) (all []uint64) {
	for _, r := range ranges {
		for n := r.From; n <= r.To; n++ {
			all = append(all, n)
		}
	}
	return all
}

// The policy with the longest matching prefix of whole segments applies.
func TestView_RetentionOf(t *testing.T) {
	d := newDriver(t)
	rules := func(n uint64) *hawser.Retention { return &hawser.Retention{KeepLast: n} }
	for i, p := range []struct{ namespace, prefix string }{{"default", ""}, {"default", "crew"}, {"default", "crew/a"}, {"default", "crew/a/b/"}, {"x", "crew"}} {
		d.must(&history.SetRetention{Namespace: p.namespace, Prefix: p.prefix, Rules: rules(uint64(i + 1))})
	}
	d.view(func(v *View) {
		for name, want := range map[string]uint64{
			"": 1, "a": 1, "crewman": 1, "crew": 2, "crew/": 2, "crew/b": 2, "crew/a": 3, "crew/ab": 2, "crew/a/x/y": 3, "crew/a/b": 4, "crew/a/b/c": 4,
		} {
			got, source, err := v.RetentionOf(inDefault(name))
			if err != nil || got.KeepLast != want || source == nil || source.Retention != got {
				t.Errorf("%q: %+v of %+v, %v; want %d", name, got, source, err, want)
			}
		}
		if got, source, err := v.RetentionOf(hawser.AgentID{Namespace: "x", Name: "crewman"}); err != nil || source != nil || got != hawser.DefaultRetention() {
			t.Errorf("without a policy: %+v of %+v, %v", got, source, err)
		}
		all, err := v.Policies("")
		one, err2 := v.Policies("x")
		if err != nil || err2 != nil || len(all) != 5 || len(one) != 1 || all[3].Prefix != "crew/a/b" || one[0] != all[4] {
			t.Errorf("policies: %+v, %+v, %v, %v", all, one, err, err2)
		}
	})
}

// A scan resumes where it stopped and visits each agent once, and a dry run counts the agents that
// the policy would cover.
func TestView_PruneScanPages(t *testing.T) {
	d := newDriver(t)
	d.now = 1e18
	for _, name := range []string{"crew", "crew/a", "crew/b", "crew/b/c", "crewman", "x"} {
		for range 3 {
			d.save(inDefault(name))
		}
	}
	d.must(&history.SetRetention{Namespace: "default", Rules: &hawser.Retention{KeepLast: 2}})
	d.must(&history.SetRetention{Namespace: "default", Prefix: "crew/b", Rules: &hawser.Retention{KeepLast: 3}})
	names := func(next func(v *View, after hawser.AgentID) ([]history.Prunable, hawser.AgentID, bool, error)) (found []string) {
		d.view(func(v *View) {
			var after hawser.AgentID
			for more := true; more; {
				items, last, again, err := next(v, after)
				if err != nil {
					t.Fatal(err)
				}
				for _, item := range items {
					found = append(found, fmt.Sprintf("%s %v %d", item.Agent.Name, item.Ranges, item.Versions))
				}
				after, more = last, again
			}
		})
		return found
	}
	for _, limit := range []int{0, 1, 2, 5, 6, 7} {
		got := names(func(v *View, after hawser.AgentID) ([]history.Prunable, hawser.AgentID, bool, error) {
			return v.PruneScan(after, limit, time.Unix(0, d.now))
		})
		if want := []string{"crew [{1 1}] 1", "crew/a [{1 1}] 1", "crewman [{1 1}] 1", "x [{1 1}] 1"}; !slices.Equal(got, want) {
			t.Errorf("limit %d: %v, want %v", limit, got, want)
		}
	}
	one := &hawser.Retention{KeepLast: 1}
	for name, tc := range map[string]struct {
		prefix string
		rules  *hawser.Retention
		want   []string
	}{
		"a policy for some":        {"crew", one, []string{"crew [] 2", "crew/a [] 2"}},
		"the policy of a longer":   {"crew/b", one, []string{"crew/b [] 2", "crew/b/c [] 2"}},
		"an agent's own":           {"crew/b/c", one, []string{"crew/b/c [] 2"}},
		"for all":                  {"", one, []string{"crew [] 2", "crew/a [] 2", "crewman [] 2", "x [] 2"}},
		"one removed":              {"crew/b", nil, []string{"crew/b [] 1", "crew/b/c [] 1"}},
		"the last one removed":     {"", nil, nil},
		"rules that keep all":      {"crew", &hawser.Retention{}, nil},
		"a prefix that nobody has": {"zzz", one, nil},
	} {
		got := names(func(v *View, after hawser.AgentID) ([]history.Prunable, hawser.AgentID, bool, error) {
			return v.PruneDryRun("default", tc.prefix, tc.rules, after, 2, time.Unix(0, d.now))
		})
		if !slices.Equal(got, tc.want) {
			t.Errorf("%s: %v, want %v", name, got, tc.want)
		}
	}
}

// The number of policies is limited, and setting an identical policy changes nothing.
func TestSetRetention_Limits(t *testing.T) {
	d := newDriver(t)
	set := func(n int, rules *hawser.Retention) *history.SetRetention {
		return &history.SetRetention{Namespace: "default", Prefix: fmt.Sprintf("agent-%d", n), Rules: rules}
	}
	keep := &hawser.Retention{KeepLast: 3}
	var commands []Command
	for n := range hawser.MaxPolicies + 1 {
		commands = append(commands, set(n, keep))
	}
	results := d.results(commands...)
	for n, res := range results {
		if full := n == hawser.MaxPolicies; errors.Is(res.Err, hawser.ErrRefused) != full || !full && res.Err != nil {
			t.Fatalf("policy %d: %v", n, res.Err)
		}
	}
	before := d.m.Info().Revision
	if res := d.must(set(3, keep)); res.Revision != before {
		t.Error("the same policy again made a revision")
	}
	if res := d.must(set(hawser.MaxPolicies, nil)); res.Revision != before {
		t.Error("removing a policy that is not there made a revision")
	}
	if res := d.must(set(3, nil)); res.Revision != before+1 {
		t.Error("removing a policy made no revision")
	}
	d.must(set(hawser.MaxPolicies, &hawser.Retention{}))
	for _, bad := range []*history.SetRetention{
		{}, {Namespace: "a\x00b"}, {Namespace: "a", Prefix: "\x01"}, {Namespace: "a", Prefix: "/"}, {Namespace: "a", Rules: &hawser.Retention{KeepWithin: -1}},
	} {
		d.view(func(v *View) {
			if res, err := bad.Apply(v.Tx()); err != nil || !errors.Is(res.Err, hawser.ErrInvalid) {
				t.Errorf("%+v: %v, %v", bad, res.Err, err)
			}
		})
	}
	if res := d.results(&history.SetRetention{})[0]; !errors.Is(res.Err, hawser.ErrInvalid) {
		t.Errorf("without a namespace: %v", res.Err)
	}
}

// BenchmarkPruneScan scans agents that have no version to prune. It covers three cases: few
// versions, many recent versions, and many versions where only the oldest one matters. One
// operation is one agent.
func BenchmarkPruneScan(b *testing.B) {
	for name, tc := range map[string]struct {
		versions int
		rules    hawser.Retention
	}{
		"few":    {2, hawser.DefaultRetention()},
		"last":   {30, hawser.Retention{KeepLast: 10, KeepWithin: time.Hour}},
		"hourly": {30, hawser.Retention{KeepLast: 10, KeepHourly: 24}},
	} {
		b.Run(name, func(b *testing.B) {
			d := newDriver(b)
			d.now = 1e18
			const agents = 500
			for n := range agents {
				for range tc.versions {
					d.now += int64(time.Hour)
					d.save(inDefault(fmt.Sprintf("agent-%04d", n)))
				}
				d.now -= int64(tc.versions) * int64(time.Hour)
			}
			d.now += int64(tc.versions) * int64(time.Hour)
			d.must(&history.SetRetention{Namespace: "default", Rules: &tc.rules})
			d.view(func(v *View) {
				items, _, _, err := v.PruneScan(hawser.AgentID{}, 0, time.Unix(0, d.now))
				if err != nil {
					b.Fatal(err)
				}
				for _, item := range items {
					d.must(&history.Prune{Agent: item.Agent, Ranges: item.Ranges, Stamp: v.RetentionStamp()})
				}
			})
			if err := d.m.Flush(); err != nil { // flush, so that the benchmark does not measure overwritten records
				b.Fatal(err)
			}
			b.ResetTimer()
			d.view(func(v *View) {
				for n := 0; n < b.N; n += agents {
					if items, _, _, err := v.PruneScan(hawser.AgentID{}, 0, time.Unix(0, d.now)); err != nil || len(items) > 0 {
						b.Fatal(items, err)
					}
				}
			})
		})
	}
}
