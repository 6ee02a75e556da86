// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client_test

import (
	"bytes"
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/testutil/fakecluster"
)

// readSlowly makes a node pause before it reads each message of a save. After the given number of
// messages, it runs the fault then.
func readSlowly(pause time.Duration, messages int, then fakecluster.Fault) fakecluster.Fault {
	return func(ctx context.Context, call fakecluster.Call) (any, error) {
		for range messages {
			select {
			case <-time.After(pause):
			case <-ctx.Done():
			}
			if _, err := call.Receive(); err != nil {
				break
			}
		}
		return then(ctx, call)
	}
}

// Claim: a save and a restore stay on the first node for as long as the transfer makes progress.
// The context's deadline still applies.
func TestSlowLink_TransferSucceeds(t *testing.T) {
	state := noise(8 << 20) // 64 parts
	const pause = 400 * time.Millisecond
	for _, nodes := range []int{1, 3} {
		bubble(t, func(t *testing.T) {
			cluster, c := start(t, nodes)
			save(t, c.Agent("first"))
			var v visits
			cluster.SetFault(v.around(fakecluster.Always("SaveParts", readSlowly(pause, 100, fakecluster.Pass))))
			if took := elapsed(func() { save(t, c.Agent("a"), state) }); took < 2*client.DefaultRequestTimeout || len(v.take()) != 1 {
				t.Errorf("the save took %v, or several attempts", took)
			}
			ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
			defer cancel()
			if took := elapsed(func() {
				_, err := c.Agent("b").Save(ctx, state)
				wantError(t, err, context.DeadlineExceeded)
			}); took != 15*time.Second {
				t.Errorf("a save with a deadline took %v", took)
			}
			cluster.SetFault(paced(pause))
			if cp, err := dial(t, cluster).Agent("a").Restore(t.Context()); err != nil || !bytes.Equal(cp.State, state) {
				t.Errorf("restored %d bytes: %v", len(cp.State), err)
			}
		})
	}
}

// Claim: the client soon abandons a node that reads nothing or stalls midway, and the save still
// has time for the next node. A save ends even if every attempt makes progress for a long time
// before it breaks.
func TestSlowLink_StallFails(t *testing.T) {
	state := noise(6 << 20) // an attempt may stall for 1.1 s
	for _, tt := range []struct {
		messages    int
		least, most time.Duration
	}{
		{0, 1100 * time.Millisecond, 1200 * time.Millisecond},
		{40, 20 * time.Second, 20*time.Second + 3200*time.Millisecond},
	} {
		bubble(t, func(t *testing.T) {
			cluster, c := start(t, 3)
			cluster.SetFault(fakecluster.Script("SaveParts", readSlowly(500*time.Millisecond, tt.messages, fakecluster.Hang)))
			if took := elapsed(func() { save(t, c.Agent("a"), state) }); took < tt.least || took > tt.most {
				t.Errorf("stopped after %d messages: the save took %v", tt.messages, took)
			}
		})
	}
	bubble(t, func(t *testing.T) {
		cluster, c := start(t, 3)
		save(t, c.Agent("first"))
		var v visits
		cluster.SetFault(v.around(fakecluster.Always("SaveParts", readSlowly(500*time.Millisecond, 30, fakecluster.Break))))
		_, err := c.Agent("a").Save(t.Context(), state)
		if n := len(v.take()); !errors.Is(err, hawser.ErrUnavailable) || n < 3 || n > 5 {
			t.Errorf("%d attempts: %v", n, err)
		}
	})
}

// slowConn receives 200 KB per second.
type slowConn struct{ net.Conn }

func (c slowConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b[:min(len(b), 10_000)])
	time.Sleep(time.Duration(n) * time.Second / 200_000)
	return n, err
}

// Claim: a restore succeeds on a connection so slow that one message takes longer than the stall
// timeout.
func TestSlowLink_BytesCountBetweenMessages(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster, c := start(t, 3)
		save(t, c.Agent("a"), noise(1<<20))
		reader, err := client.Dial(client.Config{Endpoints: cluster.Endpoints(), DialOptions: []grpc.DialOption{
			grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
				conn, err := cluster.Dial(ctx, address)
				return slowConn{conn}, err
			}),
		}})
		if err != nil {
			t.Fatal(err)
		}
		var v visits
		cluster.SetFault(v.around(fakecluster.Pass))
		if _, err := reader.Agent("a").Restore(t.Context()); err != nil {
			t.Error(err)
		}
		if n := len(v.take()); n > 2 { // once multiplexed, and then as a separate call
			t.Errorf("%d calls", n)
		}
		_ = reader.Close()
		time.Sleep(time.Second) // for the last read
	})
}
