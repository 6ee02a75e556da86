// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fencedresource

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/jepsen/history"
)

// Claim: a resource refuses stale fences, even after a restart with the same file, and reports all
// of its decisions in order.
func TestMain_RefusesStaleFencesAndReportsAll(t *testing.T) {
	t.Parallel()
	dir, err := os.MkdirTemp("", "resource") //nolint:usetesting // a socket path must be short
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	recorder, err := history.Create(filepath.Join(t.TempDir(), "history"))
	if err != nil {
		t.Fatal(err)
	}
	for _, writes := range [][]uint64{{5, 5, 4, 6}, {5, 6, 7}} {
		var told bytes.Buffer
		if err := serve(t, dir, recorder.StartTime(), &told, writes); err != nil {
			t.Fatal(err)
		}
		if err := recorder.Follow(&told); err != nil {
			t.Fatal(err)
		}
	}
	ops, err := recorder.Close()
	if err != nil {
		t.Fatal(err)
	}
	var accepted, refused []uint64
	for _, op := range ops {
		if op.Outcome == history.OK {
			accepted = append(accepted, op.Epoch)
		} else {
			refused = append(refused, op.Epoch)
		}
	}
	if !slices.Equal(accepted, []uint64{5, 5, 6, 6, 7}) || !slices.Equal(refused, []uint64{4, 5}) {
		t.Errorf("accepted %v, refused %v", accepted, refused)
	}
}

// serve runs a resource and writes to it with the given fences. The resource must remember the
// highest one.
func serve(t *testing.T, dir string, begin time.Duration, told io.Writer, writes []uint64) error {
	t.Helper()
	task, err := json.Marshal(Task{Dir: dir, Begin: begin})
	if err != nil {
		return err
	}
	in, end := io.Pipe()
	done := make(chan error, 1)
	go func() { done <- Main(t.Context(), string(task), in, told) }()
	conn := Dial(func(ctx context.Context) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", Socket(dir))
	})
	for _, number := range writes {
		w := WriteRequest{Lock: "locks/0", Fence: hawser.Fence{Resource: "lock:locks/0", Token: hawser.NewToken(1, number)}}
		if err := write(t.Context(), conn, w); err != nil {
			return err
		}
	}
	return errors.Join(end.Close(), <-done)
}

// write retries a write until the resource listens.
func write(ctx context.Context, conn *Client, w WriteRequest) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	for {
		err := conn.Write(ctx, w)
		if err == nil || errors.Is(err, hawser.ErrFenced) {
			return nil
		}
		select {
		case <-time.After(time.Millisecond):
		case <-ctx.Done():
			return err
		}
	}
}
