// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client_test

import (
	"bytes"
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/testutil/fakecluster"
)

// readSlowly returns a fault that pauses before reading each message of a save. After the given
// number of messages, it hands the call to the fault then.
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
	state := noise(6 << 20) // at this size, the client lets an attempt stall for 1.1 s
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
		if n := len(v.take()); n > 2 { // a restore may be sent twice: first multiplexed, then as a separate call
			t.Errorf("%d calls", n)
		}
		_ = reader.Close()
		time.Sleep(time.Second) // let the last slow read finish
	})
}

// sink is a server that reads each save completely, and then responds.
type sink struct {
	hawserv1.UnimplementedStateServer
}

func (sink) Save(_ context.Context, req *hawserv1.SaveRequest) (*hawserv1.SaveResponse, error) {
	return &hawserv1.SaveResponse{Version: &hawserv1.Version{Agent: req.GetAgent(), Number: 1, Sha256: req.GetSha256()}}, nil
}

func (s sink) SaveParts(stream grpc.ClientStreamingServer[hawserv1.SavePartsRequest, hawserv1.SaveResponse]) error {
	first, err := stream.Recv()
	for m := first; err == nil && m.GetEnd() == nil; {
		m, err = stream.Recv()
	}
	if err != nil {
		return err
	}
	resp, _ := s.Save(stream.Context(), first.GetSave())
	return stream.SendAndClose(resp)
}

// bufferedConn accepts every write immediately, like the buffers of a kernel and a router.
type bufferedConn struct {
	net.Conn
	packets chan []byte
}

func (c bufferedConn) Write(b []byte) (int, error) {
	for packet := range slices.Chunk(bytes.Clone(b), 4<<10) {
		c.packets <- packet
	}
	return len(b), nil
}

// carry forwards the packets until ctx ends. All connections share the bandwidth.
func (c bufferedConn) carry(ctx context.Context, line chan struct{}, bytesPerSecond int) {
	for {
		select {
		case <-ctx.Done():
			return
		case packet := <-c.packets:
			line <- struct{}{}
			time.Sleep(time.Duration(len(packet)) * time.Second / time.Duration(bytesPerSecond))
			<-line
			_, _ = c.Conn.Write(packet)
		}
	}
}

// Claim: a client with several endpoints can save over an uplink of 1 Mbit/s or less. A node
// acknowledges only every 128 KiB, and the data of an abandoned attempt delays the next attempt.
func TestSlowLink_UplinkWithSeveralEndpoints(t *testing.T) {
	for _, tt := range []struct{ endpoints, kbit, size int }{
		{3, 1000, 100 << 10},
		{3, 1000, 300 << 10},
		{3, 1000, 1 << 20},
		{3, 1000, 4 << 20},
		{3, 600, 1 << 20},
		{1, 600, 1 << 20},
		{1, 300, 1 << 20},
		{1, 300, 100 << 10}, // the silence is not mistaken for a dead connection
	} {
		bubble(t, func(t *testing.T) {
			listener, line := bufconn.Listen(1<<20), make(chan struct{}, 1)
			server := grpc.NewServer(grpc.StaticStreamWindowSize(512<<10), grpc.StaticConnWindowSize(16<<20))
			hawserv1.RegisterStateServer(server, sink{})
			go func() { _ = server.Serve(listener) }()
			ctx, cancel := context.WithCancel(t.Context())
			c, err := client.Dial(client.Config{
				Endpoints: []string{"127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3"}[:tt.endpoints], Cluster: strings.Repeat("1", 32),
				DialOptions: []grpc.DialOption{grpc.WithContextDialer(func(dialing context.Context, _ string) (net.Conn, error) {
					conn, err := listener.DialContext(dialing)
					if err != nil {
						return nil, err
					}
					buffered := bufferedConn{conn, make(chan []byte, 4096)}
					go buffered.carry(ctx, line, tt.kbit*1000/8)
					return buffered, nil
				})},
			})
			if err != nil {
				t.Fatal(err)
			}
			if _, err := c.Agent("a").Save(ctx, noise(tt.size)); err != nil {
				t.Errorf("%d KiB at %d kbit/s: %v", tt.size>>10, tt.kbit, err)
			}
			_ = c.Close()
			server.Stop()
			cancel()
			time.Sleep(time.Minute) // let the last packets arrive
		})
	}
}
