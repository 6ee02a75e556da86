// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/testutil"
)

// Claim: a scan that resumes at a bookmark finds exactly the versions that the rules do not keep.
// Method: random changes between the scans, compared with a naive implementation of the rules. Some
// scans look ahead in time, and some results are pruned only in part.
func TestScanner_MatchesRules(t *testing.T) {
	rng := rand.New(rand.NewPCG(testutil.Seed(t), 3))
	id, due := inDefault("a"), 0
	for range 10 {
		d := newDriver(t)
		d.now = 1e18
		d.must(&RaiseLevel{Level: MaxLevel})
		d.must(&history.Pin{Agent: id, Number: d.save(id).Number, Pinned: true}) // so that the history stays long
		step := int64(time.Minute) << (3 + rng.IntN(9))
		var marks history.Bookmarks
		var rules hawser.Retention
		for round := range 150 {
			if round%75 == 0 {
				rules = someRules(rng, time.Duration(40*step))
				d.must(&history.SetRetention{Namespace: id.Namespace, Rules: &rules})
			}
			for range rng.IntN(6) {
				d.now += rng.Int64N(step)
				d.save(id)
			}
			d.disturb(rng, id)
			if rng.IntN(5) == 0 {
				d.resumeScan(&marks, id, rules, d.now+10*step)
			}
			prune := d.resumeScan(&marks, id, rules, d.now)
			prune.Ranges = slices.DeleteFunc(prune.Ranges, func(history.NumberRange) bool { return rng.IntN(4) == 0 })
			due += int(d.must(prune).Pruned)
		}
	}
	if due == 0 {
		t.Error("no version was ever due")
	}
}

// disturb may apply a random command that affects retention. The command may be rejected.
func (d *driver) disturb(rng *rand.Rand, id hawser.AgentID) {
	d.tb.Helper()
	var all []hawser.Version
	d.view(func(v *View) {
		var err error
		if all, err = v.Versions(id, 0, hawser.MaxPage); err != nil {
			d.tb.Fatal(err)
		}
	})
	some := all[rng.IntN(1+rng.IntN(len(all)))]
	request := history.Request{Nonce: hawser.Nonce{1, byte(d.index), byte(d.index >> 8)}, Seen: all[0].Number}
	switch n := rng.IntN(100); {
	case n < 15:
		d.results(&history.Pin{Agent: id, Number: some.Number, Pinned: !some.Pinned})
	case n < 25:
		d.results(&history.MarkBad{Agent: id, Number: some.Number, SHA256: some.SHA256})
	case n < 35:
		d.results(&history.Remove{Agent: id, Numbers: []uint64{some.Number}})
	case n < 37:
		d.results(&history.Delete{Agent: id, Request: request, Keep: true})
		d.results(&history.Undelete{Agent: id})
	case n < 39: // a later undelete joins the two histories
		d.results(&history.Delete{Agent: id, Request: request, Keep: true})
		d.save(id)
	case n < 54:
		d.results(&history.Undelete{Agent: id})
	case n < 60:
		d.results(&history.Rollback{Agent: id, Request: request, Number: some.Number})
	}
}

// resumeScan checks the result of a scan at the given time, and returns it as a command.
func (d *driver) resumeScan(marks *history.Bookmarks, id hawser.AgentID, rules hawser.Retention, now int64) *history.Prune {
	d.tb.Helper()
	prune := &history.Prune{Agent: id}
	d.view(func(v *View) {
		item, err := v.Scanner(marks).Prunable(id, time.Unix(0, now))
		if err != nil {
			d.tb.Fatal(err)
		}
		all, err := v.Versions(id, 0, hawser.MaxPage)
		if err != nil {
			d.tb.Fatal(err)
		}
		a, _, err := table.ReadAgent(v.Snap, new([]byte), id)
		if err != nil {
			d.tb.Fatal(err)
		}
		want := slices.DeleteFunc(dueOf(all, rules, time.Unix(0, now)), func(n uint64) bool { return n <= a.Spared(now) })
		if got := numbers(item.Ranges); !slices.Equal(got, want) {
			d.tb.Fatalf("%+v: due %v, want %v", rules, got, want)
		}
		prune.Ranges, prune.Stamp = item.Ranges, v.RetentionStamp()
	})
	return prune
}
