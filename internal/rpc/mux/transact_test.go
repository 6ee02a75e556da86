// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package mux

import (
	"errors"
	"io"
	"slices"
	"testing"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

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
// later one, or from an earlier release.
func TestLine_Transact(t *testing.T) {
	refusal := wire.ToStatus(&hawser.Error{Code: hawser.CodeNotFound, Op: "begin transaction"}, wire.Leader{})
	for name, tt := range map[string]struct {
		told    []hawser.TxnState
		err     error
		earlier bool
		// want lists the states that each of two calls receives. begun and streams count the
		// handler invocations and streams for both, including the Exchange stream.
		want           []hawser.TxnState
		begun, streams int64
	}{
		"decided soon": {told: []hawser.TxnState{hawser.TxnCommitted}, want: []hawser.TxnState{hawser.TxnCommitted}, begun: 2, streams: 1},
		"decided later": {
			told: []hawser.TxnState{hawser.TxnPending, hawser.TxnAborted}, want: []hawser.TxnState{hawser.TxnPending, hawser.TxnPending, hawser.TxnAborted},
			begun: 4, streams: 3,
		},
		"refused":         {err: refusal, begun: 2, streams: 1},
		"an earlier node": {told: []hawser.TxnState{hawser.TxnCommitted}, earlier: true, want: []hawser.TxnState{hawser.TxnCommitted}, begun: 2, streams: 3},
	} {
		t.Run(name, func(t *testing.T) {
			n := (&node{states: tt.told, err: tt.err}).start(true)
			defer n.stop()
			if tt.earlier {
				delete(n.exchanges.methods, hawserv1.Transactions_Transact_FullMethodName)
			}
			var line Line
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
