// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client_test

import (
	"bytes"
	"context"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client"
)

// sink answers every save, once all of it has arrived.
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
	for _, tt := range []struct{ kbit, size int }{{1000, 100 << 10}, {1000, 300 << 10}, {1000, 1 << 20}, {1000, 4 << 20}, {600, 1 << 20}} {
		bubble(t, func(t *testing.T) {
			listener, line := bufconn.Listen(1<<20), make(chan struct{}, 1)
			server := grpc.NewServer(grpc.StaticStreamWindowSize(512<<10), grpc.StaticConnWindowSize(16<<20))
			hawserv1.RegisterStateServer(server, sink{})
			go func() { _ = server.Serve(listener) }()
			ctx, cancel := context.WithCancel(t.Context())
			c, err := client.Dial(client.Config{
				Endpoints: []string{"127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3"}, Cluster: strings.Repeat("1", 32),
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
			time.Sleep(time.Minute) // for the last packets
		})
	}
}
