// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package webhook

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
	"github.com/hawserdb/hawser/cluster/lead"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/signal"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/loop"
)

// counter is a receiver without a network. It takes every request.
type counter struct{ atomic.Int64 }

func (c *counter) RoundTrip(r *http.Request) (*http.Response, error) {
	c.Add(1)
	return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, r.Body.Close()
}

// Claim: while the cluster refuses writes, the receiver gets a signal once, and is not blamed.
func TestSender_PostsOnceWhileWritesAreRefused(t *testing.T) {
	var posts counter
	http.DefaultClient.Transport = &posts
	defer func() { http.DefaultClient.Transport = nil }()
	s := &Sender{File: fileWith(t, "http://receiver.invalid")}
	synctest.Test(t, func(t *testing.T) {
		m, err := fsm.Open("state", fsm.Options{FS: vfs.NewMem()})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = m.Close() }()
		apply := func(c fsm.Command) error {
			index, _ := m.Applied()
			batch := fsm.AppendBatch(nil, fsm.BatchID{}, 1, [][]byte{fsm.AppendCommand(nil, c)})
			_, err := m.Apply([]fsm.Entry{{Index: index + 1, Term: 1, Kind: fsm.EntryCommand, Data: batch}})
			return err
		}
		for _, c := range []fsm.Command{
			&fsm.LeaderStart{Term: 1, Node: "n1", ClusterID: [16]byte{1}, Generation: 1},
			&fsm.RaiseLevel{Level: table.Level3},
			&signal.Set{Begin: []signal.Signal{{Key: signal.Key{Agent: signal.Cluster, Kind: signal.Token}}}},
		} {
			if err := apply(c); err != nil {
				t.Fatal(err)
			}
		}
		refusedUntil := time.Now().Add(2 * time.Minute)
		term := lead.Term{View: m.View, Logger: slog.New(slog.DiscardHandler), Submit: func(_ context.Context, c fsm.Command) (fsm.Result, error) {
			if time.Now().Before(refusedUntil) {
				return fsm.Result{}, hawser.ErrUnavailable
			}
			return fsm.Result{}, apply(c)
		}}
		var job loop.Group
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
