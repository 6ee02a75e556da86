// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gc

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/leader"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/twophase"
)

// dues fakes the state machine's due transactions and their deadlines. Its lock guards everything
// that the test and the sweeper share.
type dues struct {
	sync.Mutex

	at, swept map[string]time.Time
	looked    []time.Time // start of each scan
}

func (d *dues) DueTxns(from, now time.Time) (ids []hawser.TxnID, _ error) {
	d.Lock()
	defer d.Unlock()
	d.looked = append(d.looked, from)
	for id, at := range d.at {
		if !at.Before(from) && !at.After(now) {
			ids = append(ids, hawser.TxnID{Namespace: "default", ID: id})
		}
	}
	return ids, nil
}

func (d *dues) sweep(_ context.Context, c fsm.Command) (fsm.Result, error) {
	d.Lock()
	defer d.Unlock()
	ids := c.(*twophase.SweepTxns).IDs
	for _, id := range ids {
		d.swept[id.ID] = time.Now()
		delete(d.at, id.ID)
	}
	return fsm.Result{Pruned: uint64(len(ids))}, nil
}

// add makes a transaction due for the sweeper at the given time.
func (d *dues) add(id string, at time.Time) {
	d.Lock()
	defer d.Unlock()
	d.at[id] = at
}

func (d *dues) sweptAt(id string) (time.Time, bool) {
	d.Lock()
	defer d.Unlock()
	at, ok := d.swept[id]
	return at, ok
}

func (*dues) Close() error { return nil }

// The sweeper handles a transaction within 100 ms of its deadline. If that deadline is earlier than
// the sweeper's last scan, the sweeper handles the transaction within a second. The sweeper does
// nothing after the node has stepped down.
func TestSweeper_SweepsWhatIsDue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &dues{at: map[string]time.Time{}, swept: map[string]time.Time{}}
		start := func() (stepDown func()) {
			s := &sweeper{
				term: leader.Term{Submit: d.sweep, Now: time.Now, Logger: slog.New(slog.DiscardHandler)},
				open: func() (dueView, error) { return d, nil },
			}
			return runJob(t, s.run)
		}
		stepDown := start()
		await := func(id string, at time.Time, within time.Duration) {
			t.Helper()
			d.add(id, at)
			begin := time.Now()
			time.Sleep(within)
			if end, ok := d.sweptAt(id); !ok || end.Before(at) {
				t.Errorf("%s, due after %s, was swept: %t, after %s", id, at.Sub(begin), ok, end.Sub(begin))
			}
		}
		time.Sleep(3*time.Second + time.Millisecond)
		await("soon", time.Now().Add(450*time.Millisecond), 550*time.Millisecond)
		await("late", time.Now().Add(-2*time.Second), time.Second)
		d.Lock()
		all, partial := len(d.looked), len(slices.DeleteFunc(slices.Clone(d.looked), time.Time.IsZero))
		d.Unlock()
		if all-partial < 4 || all-partial > 6 {
			t.Errorf("%d of %d looks were at everything", all-partial, all)
		}
		at := time.Now()
		stepDown()
		d.add("not ours", at)
		time.Sleep(2 * time.Second)
		if _, ok := d.sweptAt("not ours"); ok {
			t.Error("swept while another node leads")
		}
		start()
		await("not ours", at, 101*time.Millisecond)
	})
}
