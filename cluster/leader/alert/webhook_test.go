// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package alert

import (
	"context"
	"log/slog"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/leader"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/alert"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/async"
)

// counter is an in-memory receiver that accepts and counts every request.
type counter struct{ atomic.Int64 }

func (c *counter) RoundTrip(r *http.Request) (*http.Response, error) {
	c.Add(1)
	return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, r.Body.Close()
}

// machineWithSignal returns a state machine with one unsent signal, and a function that applies a command.
func machineWithSignal(t *testing.T) (*fsm.Machine, func(fsm.Command) error) {
	t.Helper()
	m, err := fsm.Open("state", fsm.Options{FS: vfs.NewMem()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = m.Close() })
	apply := func(c fsm.Command) error {
		index, _ := m.Applied()
		batch := fsm.AppendBatch(nil, fsm.BatchID{}, 1, [][]byte{fsm.AppendCommand(nil, c)})
		_, err := m.Apply([]fsm.Entry{{Index: index + 1, Term: 1, Kind: fsm.EntryCommand, Data: batch}})
		return err
	}
	for _, c := range []fsm.Command{
		&fsm.LeaderStart{Term: 1, Node: "n1", ClusterID: [16]byte{1}, Generation: 1},
		&fsm.RaiseLevel{Level: table.Level3},
		&alert.Set{Begin: []alert.Signal{{Key: alert.Key{Agent: alert.Cluster, Kind: alert.Token}}}},
	} {
		if err := apply(c); err != nil {
			t.Fatal(err)
		}
	}
	return m, apply
}

// Claim: while the cluster refuses writes, the receiver gets a signal once, and is not blamed.
func TestSender_PostsOnceWhileWritesAreRefused(t *testing.T) {
	var posts counter
	http.DefaultClient.Transport = &posts
	defer func() { http.DefaultClient.Transport = nil }()
	s := &Sender{File: fileWith(t, "http://receiver.invalid")}
	synctest.Test(t, func(t *testing.T) {
		m, apply := machineWithSignal(t)
		refusedUntil := time.Now().Add(2 * time.Minute)
		term := leader.Term{View: m.View, Logger: slog.New(slog.DiscardHandler), Submit: func(_ context.Context, c fsm.Command) (fsm.Result, error) {
			if time.Now().Before(refusedUntil) {
				return fsm.Result{}, hawser.ErrUnavailable
			}
			return fsm.Result{}, apply(c)
		}}
		var job async.Group
		job.Go(func(ctx context.Context) { s.Run(ctx, term) })
		defer job.Close()
		time.Sleep(time.Minute)
		if failure := s.Failure(); failure != "" {
			t.Errorf("the receiver is blamed: %s", failure)
		}
		time.Sleep(3 * time.Minute)
		if _, left, err := unsent(term); err != nil || len(left) > 0 || posts.Load() != 1 {
			t.Errorf("%d requests, %d signals are not marked as sent, error %v", posts.Load(), len(left), err)
		}
	})
}

// limiter is a receiver that rejects the first two requests, the first one with a header.
type limiter struct {
	name, value string
	requests    chan time.Time
}

func (l *limiter) RoundTrip(r *http.Request) (*http.Response, error) {
	resp := &http.Response{StatusCode: http.StatusTooManyRequests, Header: http.Header{}, Body: http.NoBody}
	switch l.requests <- time.Now(); len(l.requests) {
	case 1:
		resp.Header.Set(l.name, l.value)
	case 3:
		resp.StatusCode = http.StatusOK
	}
	return resp, r.Body.Close()
}

// Claim: the sender waits as long as the receiver asks, within its own bounds, and only once.
func TestSender_HonorsRetryAfter(t *testing.T) {
	defer func() { http.DefaultClient.Transport = nil }()
	for _, tc := range []struct {
		name, value string
		want        time.Duration
	}{
		{"Retry-After", "30", 30 * time.Second},
		{"Retry-After", "Sat, 01 Jan 2000 00:02:01 GMT", 2 * time.Minute}, // virtual time starts at midnight
		{"retry-after-ms", "7500", 7500 * time.Millisecond},
		{"Retry-After", "86400", maxRetryAfter},
		{"Retry-After", "0", 2 * minPause},
		{"Retry-After", "soon", 2 * minPause},
	} {
		s := &Sender{File: fileWith(t, "http://receiver.invalid")}
		synctest.Test(t, func(t *testing.T) {
			receiver := &limiter{tc.name, tc.value, make(chan time.Time, 10)}
			http.DefaultClient.Transport = receiver
			m, apply := machineWithSignal(t)
			term := leader.Term{View: m.View, Logger: slog.New(slog.DiscardHandler), Submit: func(_ context.Context, c fsm.Command) (fsm.Result, error) {
				return fsm.Result{}, apply(c)
			}}
			var job async.Group
			job.Go(func(ctx context.Context) { s.Run(ctx, term) })
			defer job.Close()
			time.Sleep(maxRetryAfter + time.Minute)
			if n := len(receiver.requests); n != 3 {
				t.Fatalf("%s: %s: %d requests", tc.name, tc.value, n)
			}
			first, second, third := <-receiver.requests, <-receiver.requests, <-receiver.requests
			if second.Sub(first) != tc.want || third.Sub(second) != 4*minPause {
				t.Errorf("%s: %s: waited %v and %v, want %v and %v", tc.name, tc.value, second.Sub(first), third.Sub(second), tc.want, 4*minPause)
			}
		})
	}
}
