// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client_test

import (
	"context"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/testutil/fakecluster"
)

// Claim: the first chunk of each attempt and a full batch are sent without a pause. Other chunks
// wait for the pause that the cluster has requested.
func TestStreamWriter_Pause(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const pause = time.Minute
		sent := make(chan struct{}, 10)
		respond := func(ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, next grpc.UnaryInvoker, opts ...grpc.CallOption) error {
			resp, isAppend := reply.(*hawserv1.AppendStreamResponse)
			if !isAppend {
				return next(ctx, method, req, reply, conn, opts...)
			}
			resp.Pause = durationpb.New(pause)
			sent <- struct{}{}
			return nil
		}
		cluster := fakecluster.Start(t, 1)
		c, err := client.Dial(client.Config{Endpoints: cluster.Endpoints(), DialOptions: append(cluster.DialOptions(), grpc.WithChainUnaryInterceptor(respond))})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		w := c.Agent("a").StreamWriter(client.StreamOptions{})
		defer w.Close()
		small, large := json.RawMessage("1"), json.RawMessage(`"`+strings.Repeat("x", 60_000)+`"`)
		for i, tt := range []struct {
			step, attempt string
			values        []json.RawMessage
			waits         bool
		}{
			{"", "1", []json.RawMessage{small}, false},
			{"", "1", []json.RawMessage{small}, true},
			{"effect", "2", []json.RawMessage{small}, false},
			{"", "1", []json.RawMessage{small}, true},
			{"", "3", []json.RawMessage{small}, false},
			{"", "3", []json.RawMessage{large, large, large, large, large}, false},
		} {
			time.Sleep(time.Second) // in virtual time, so the writer has begun its pause
			if err := w.Append(t.Context(), hawser.StreamEntry{Step: tt.step, Attempt: tt.attempt, Values: tt.values}); err != nil {
				t.Fatal(err)
			}
			if took := elapsed(func() { <-sent }); took > pause/2 != tt.waits {
				t.Errorf("entry %d was sent after %v", i, took)
			}
		}
	})
}
