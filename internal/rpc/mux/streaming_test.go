// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package mux

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// Restore answers with a message for each delta in restored.
func (n *node) Restore(_ *hawserv1.RestoreRequest, stream grpc.ServerStreamingServer[hawserv1.RestoreResponse]) error {
	if err := CheckResponseSize(stream.Context(), n.announced); err != nil {
		return err
	}
	n.restores.Add(1)
	for _, data := range n.restored {
		if err := stream.Send(&hawserv1.RestoreResponse{Deltas: []*hawserv1.Payload{{Data: data}}}); err != nil {
			return err
		}
	}
	return n.err
}

// A restore returns the same contents and error when it is multiplexed, too large, explicitly
// direct, or sent to a node that does not multiplex it.
func TestLine_Restore(t *testing.T) {
	short, long := bytes.Repeat([]byte("s"), 100), bytes.Repeat([]byte("l"), MaxResponse*3/4)
	refusal := wire.ToStatus(&hawser.Error{Code: hawser.CodeNotFound, Op: "restore"}, wire.Leader{})
	for name, tt := range map[string]struct {
		restored  [][]byte
		err       error
		options   []grpc.CallOption
		isUnknown bool
		size      int64
		// restores is the expected number of handler invocations for two calls. streams is the
		// expected number of gRPC streams, including the multiplexed one.
		restores, streams int64
	}{
		"one message":     {restored: [][]byte{short}, restores: 2, streams: 1},
		"two messages":    {restored: [][]byte{short, short}, restores: 2, streams: 1},
		"a long answer":   {restored: [][]byte{long, long}, restores: 4, streams: 3},
		"known as long":   {restored: [][]byte{long, long}, options: []grpc.CallOption{Direct()}, restores: 2, streams: 2},
		"checked as long": {restored: [][]byte{long, long}, size: MaxResponse + 1, restores: 2, streams: 3},
		"refused":         {err: refusal, restores: 2, streams: 1},
		"not multiplexed": {restored: [][]byte{short}, isUnknown: true, restores: 2, streams: 3},
	} {
		t.Run(name, func(t *testing.T) {
			n := (&node{restored: tt.restored, err: tt.err, announced: tt.size}).start(true)
			defer n.stop()
			if tt.isUnknown {
				delete(n.exchanges.methods, hawserv1.State_Restore_FullMethodName)
			}
			var line Client
			client, closeConn := n.dial(t, &line, grpc.WithChainStreamInterceptor(line.Stream))
			defer closeConn()
			for range 2 {
				var from peer.Peer
				stream, err := client.Restore(t.Context(), &hawserv1.RestoreRequest{}, append(tt.options, grpc.Peer(&from))...)
				if err != nil {
					t.Fatal(err)
				}
				var got []byte
				for {
					m, err := stream.Recv()
					if err != nil {
						if tt.err == nil && !errors.Is(err, io.EOF) || tt.err != nil && wireText(err) != wireText(tt.err) {
							t.Errorf("ended with %v", err)
						}
						break
					}
					for _, d := range m.GetDeltas() {
						got = append(got, d.GetData()...)
					}
				}
				if want := bytes.Join(tt.restored, nil); !bytes.Equal(got, want) || from.Addr == nil {
					t.Errorf("%d bytes from %v, want %d", len(got), from.Addr, len(want))
				}
			}
			if n.restores.Load() != tt.restores || n.streams.Load() != tt.streams {
				t.Errorf("%d restores in %d streams, want %d in %d", n.restores.Load(), n.streams.Load(), tt.restores, tt.streams)
			}
		})
	}
}

// A restore that falls back to a direct call counts as one call: the interceptor sees no result for
// the multiplexed attempt.
func TestServer_LongRestoreIsNoAnswer(t *testing.T) {
	carried := 0
	n := (&node{restored: [][]byte{make([]byte, MaxResponse)}}).start(true, func(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
		resp, err := handler(ctx, req)
		if info.FullMethod == hawserv1.State_Restore_FullMethodName {
			if carried++; resp != nil || err != nil {
				t.Errorf("the interceptor gets %v, %v", resp, err)
			}
		}
		return resp, err
	})
	defer n.stop()
	var line Client
	client, closeConn := n.dial(t, &line, grpc.WithChainStreamInterceptor(line.Stream))
	defer closeConn()
	stream, err := client.Restore(t.Context(), &hawserv1.RestoreRequest{})
	if err != nil {
		t.Fatal(err)
	}
	if m, err := stream.Recv(); err != nil || len(m.GetDeltas()) != 1 || carried != 1 {
		t.Errorf("%d deltas, %v, carried %d times", len(m.GetDeltas()), err, carried)
	}
}

// While too many response bytes wait to be sent, restores fall back to ordinary gRPC calls instead
// of being multiplexed.
func TestServer_LimitsUnsentBytes(t *testing.T) {
	n := (&node{restored: [][]byte{[]byte("state")}}).start(true)
	defer n.stop()
	n.exchanges.held.Store(maxHeld + 1)
	var line Client
	client, closeConn := n.dial(t, &line, grpc.WithChainStreamInterceptor(line.Stream))
	defer closeConn()
	stream, err := client.Restore(t.Context(), &hawserv1.RestoreRequest{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := stream.Recv(); err != nil || n.streams.Load() != 2 || n.restores.Load() != 1 {
		t.Errorf("%v, %d streams, %d restores", err, n.streams.Load(), n.restores.Load())
	}
	if _, err := stream.Recv(); status.Code(err) != codes.Unknown || !errors.Is(err, io.EOF) {
		t.Errorf("ended with %v", err)
	}
	if held := n.exchanges.held.Load(); held != maxHeld+1 {
		t.Errorf("%d bytes are counted", held)
	}
}

// Transact sends each of n.states and then returns n.err.
func (n *node) Transact(_ *hawserv1.TransactRequest, stream grpc.ServerStreamingServer[hawserv1.TransactResponse]) error {
	n.begun.Add(1)
	for _, state := range n.states {
		if err := stream.Send(&hawserv1.TransactResponse{Transaction: &hawserv1.Transaction{State: hawserv1.TransactionState(state)}}); err != nil {
			return err
		}
	}
	return n.err
}

// The client receives a transaction's outcome or error, whether it is in the first message, in a
// later one, or from a node that does not multiplex the call.
func TestLine_Transact(t *testing.T) {
	refusal := wire.ToStatus(&hawser.Error{Code: hawser.CodeNotFound, Op: "begin transaction"}, wire.Leader{})
	for name, tt := range map[string]struct {
		told      []hawser.TxnState
		err       error
		isUnknown bool
		// want lists the states that each of two calls must receive. begun is the expected number
		// of handler invocations for both calls. streams is the expected number of gRPC streams,
		// including the multiplexed one.
		want           []hawser.TxnState
		begun, streams int64
	}{
		"decided soon": {told: []hawser.TxnState{hawser.TxnCommitted}, want: []hawser.TxnState{hawser.TxnCommitted}, begun: 2, streams: 1},
		"decided later": {
			told: []hawser.TxnState{hawser.TxnPending, hawser.TxnAborted}, want: []hawser.TxnState{hawser.TxnPending, hawser.TxnPending, hawser.TxnAborted},
			begun: 4, streams: 3,
		},
		"refused":         {err: refusal, begun: 2, streams: 1},
		"not multiplexed": {told: []hawser.TxnState{hawser.TxnCommitted}, isUnknown: true, want: []hawser.TxnState{hawser.TxnCommitted}, begun: 2, streams: 3},
	} {
		t.Run(name, func(t *testing.T) {
			n := (&node{states: tt.told, err: tt.err}).start(true)
			defer n.stop()
			if tt.isUnknown {
				delete(n.exchanges.methods, hawserv1.Transactions_Transact_FullMethodName)
			}
			var line Client
			_, conn, closeConn := n.dialConn(t, &line, grpc.WithChainStreamInterceptor(line.Stream))
			defer closeConn()
			for range 2 {
				stream, err := hawserv1.NewTransactionsClient(conn).Transact(t.Context(), &hawserv1.TransactRequest{})
				if err != nil {
					t.Fatal(err)
				}
				var got []hawser.TxnState
				var m *hawserv1.TransactResponse
				for m, err = stream.Recv(); err == nil; m, err = stream.Recv() {
					got = append(got, hawser.TxnState(m.GetTransaction().GetState()))
				}
				if tt.err == nil && !errors.Is(err, io.EOF) || tt.err != nil && wireText(err) != wireText(tt.err) {
					t.Errorf("ended with %v", err)
				}
				if !slices.Equal(got, tt.want) {
					t.Errorf("told %v, want %v", got, tt.want)
				}
			}
			if n.begun.Load() != tt.begun || n.streams.Load() != tt.streams {
				t.Errorf("begun %d times in %d streams, want %d in %d", n.begun.Load(), n.streams.Load(), tt.begun, tt.streams)
			}
		})
	}
}
