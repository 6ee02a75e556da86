// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/jepsen/check"
	"github.com/hawserdb/hawser/jepsen/history"
)

// Watcher collects every version event of a watch, and records the grants and ends of claims and
// locks.
type Watcher struct {
	conn     *client.Client
	id       int
	recorder *history.Recorder

	mu        sync.Mutex
	delivered []check.Delivery
	cursor    hawser.Cursor // zero until the watch has begun
}

// NewWatcher returns a watcher that uses conn exclusively, and records as the client id.
func NewWatcher(conn *client.Client, id int, recorder *history.Recorder) *Watcher {
	return &Watcher{conn: conn, id: id, recorder: recorder}
}

// Run watches until ctx is done, and resumes from its cursor after an error. It returns an error
// only if the watch cannot be resumed.
func (w *Watcher) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		var from []client.WatchOption
		if c := w.at(); !c.IsZero() {
			from = append(from, client.After(c))
		}
		for batch, err := range w.conn.Watch(ctx, from...) {
			if errors.Is(err, hawser.ErrCompacted) || errors.Is(err, hawser.ErrWrongGeneration) || errors.Is(err, hawser.ErrInvalid) {
				return err
			}
			if err != nil {
				break
			}
			w.take(batch)
		}
		async.Sleep(ctx, 50*time.Millisecond)
	}
	return nil
}

func (w *Watcher) at() hawser.Cursor {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.cursor
}

func (w *Watcher) take(b client.Batch) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.cursor = b.Cursor
	for _, e := range b.Events {
		switch e.Kind { //nolint:exhaustive // other kinds of events are not checked
		case hawser.EventVersionSaved:
			w.delivered = append(w.delivered, check.Delivery{Revision: uint64(e.Revision), Agent: e.Name.Name, Number: e.Number})
		case hawser.EventClaimGranted, hawser.EventLockGranted:
			w.record(history.Granted, e)
		case hawser.EventClaimEnded, hawser.EventLockEnded:
			w.record(history.Ended, e)
		}
	}
}

// record records a grant or an end at the current time. The event may have happened much earlier.
func (w *Watcher) record(kind history.Kind, e hawser.Event) {
	_, number := hawser.SplitToken(e.Token)
	w.recorder.Record(history.Op{
		Client: w.id, Kind: kind, Agent: e.Name.Name, Epoch: number, Revision: uint64(e.Revision), Value: e.Lease.String(), To: e.Instance, Reason: e.Reason,
		Machine: e.Time.UnixNano(), Stale: true, Outcome: history.OK,
	})
}

// Deliveries waits until the watch has started and reached the revision upTo, and returns the version
// events received.
func (w *Watcher) Deliveries(ctx context.Context, upTo hawser.Revision) ([]check.Delivery, error) {
	for {
		w.mu.Lock()
		received, at := w.delivered, w.cursor
		w.mu.Unlock()
		if !at.IsZero() && at.Revision >= upTo {
			return received, nil
		}
		if !async.Sleep(ctx, 20*time.Millisecond) {
			return nil, ctx.Err()
		}
	}
}
