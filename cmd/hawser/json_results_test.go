// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"net"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/emptypb"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// Claim: commands that only confirm a change print JSON with -o json. Method: a fake node accepts
// every call.
func TestOutput_ConfirmationsAsJSON(t *testing.T) {
	t.Parallel()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	cmdtest.NoError(t, err)
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, call grpc.ServerStream) error {
		if err := call.RecvMsg(&emptypb.Empty{}); err != nil {
			return err
		}
		return call.SendMsg(&emptypb.Empty{})
	}))
	hawserv1.RegisterClusterServer(server, hawserv1.UnimplementedClusterServer{}) // the client then expects no cluster ID
	go func() { _ = server.Serve(listener) }()
	defer server.Stop()
	for line, wanted := range map[string]string{
		"agent handover a b":          `{"namespace":"default","agent":"a","to":"b"}`,
		"agent unclaim a":             `{"namespace":"default","agent":"a","unclaimed":true}`,
		"cut delete c":                `{"namespace":"default","cut":"c","deleted":true}`,
		"effect forget a --through 1": `{"namespace":"default","agent":"a","forgotten":0}`,
		"txn forget x":                `{"namespace":"default","txn":"x","forgotten":true}`,
	} {
		args := append(strings.Fields(line), "-o", "json", "--timeout", "2m", "--endpoints", listener.Addr().String())
		out := want(t, cmdutil.ExitOK, "", args...).Stdout
		if got := strings.Join(strings.Fields(out), ""); got != wanted {
			t.Errorf("hawser %s prints %s, want %s", line, out, wanted)
		}
	}
}
