// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package mux

import (
	"context"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

// Claim: if one message both cancels calls and starts new ones, the canceled calls make room for
// the new calls.
func TestServer_CanceledCallsFreeSlots(t *testing.T) {
	n := (&node{save: func(ctx context.Context, r *hawserv1.SaveRequest) (*hawserv1.SaveResponse, error) {
		if r.GetAgent().GetName() == "stuck" {
			<-ctx.Done()
		}
		return echo(ctx, r)
	}}).start(true)
	defer n.stop()
	var line Client
	_, conn, closeConn := n.dialConn(t, &line)
	defer closeConn()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	stream, err := hawserv1.NewCallsClient(conn).Exchange(ctx)
	if err != nil {
		t.Fatal(err)
	}
	call := func(number uint64, agent string) *hawserv1.ExchangeCall {
		encoded, err := proto.Marshal(request(agent))
		if err != nil {
			t.Fatal(err)
		}
		return &hawserv1.ExchangeCall{Number: number, Method: hawserv1.State_Save_FullMethodName, Request: encoded}
	}
	all, next := &hawserv1.ExchangeRequest{}, &hawserv1.ExchangeRequest{Calls: []*hawserv1.ExchangeCall{call(maxCalls+1, "next")}}
	for number := range uint64(maxCalls) {
		all.Calls = append(all.Calls, call(number+1, "stuck"))
		next.Canceled = append(next.Canceled, number+1)
	}
	for _, m := range []*hawserv1.ExchangeRequest{all, next} {
		if err := stream.Send(m); err != nil {
			t.Fatal(err)
		}
	}
	for {
		m, err := stream.Recv()
		if err != nil {
			t.Fatalf("the next call was not answered: %v", err)
		}
		for _, a := range m.GetAnswers() {
			if a.GetNumber() == maxCalls+1 {
				return
			}
		}
	}
}
