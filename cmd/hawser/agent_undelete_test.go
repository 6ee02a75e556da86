// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"net"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/agentcmd"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdtest"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/testutil"
)

// Claim: undelete names the last eight deletes, however many the history has.
func TestUndelete_NamesTheLastDeletes(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	c := startAtMaxLevel(t)
	agent := c.Client().Agent("a")
	var saved []uint64
	for i := range agentcmd.MaxDeletesShown + 2 {
		if i > 0 {
			cmdtest.NoError(t, agent.Delete(t.Context()))
		}
		v, err := agent.Save(t.Context(), []byte("x"), client.Overwrite())
		cmdtest.NoError(t, err)
		_, err = agent.Undelete(t.Context())
		cmdtest.NoError(t, err)
		saved = slices.Insert(saved, 0, v.Number)
	}
	got := decode[struct {
		Before []uint64 `json:"before_deletes"`
	}](t, want(t, cmdutil.ExitOK, "", "agent", "undelete", "a", "-o", "json", "--timeout", "2m", "--endpoints", c.Endpoint(0)).stdout).Before
	if wanted := saved[1 : agentcmd.MaxDeletesShown+1]; !slices.Equal(got, wanted) {
		t.Errorf("it names %v, want %v", got, wanted)
	}
}

// onlyUndeletes is a node that lists no versions.
type onlyUndeletes struct {
	hawserv1.UnimplementedStateServer
}

func (onlyUndeletes) Undelete(_ context.Context, r *hawserv1.UndeleteRequest) (*hawserv1.UndeleteResponse, error) {
	return &hawserv1.UndeleteResponse{Version: &hawserv1.Version{Agent: r.GetAgent(), Number: 7}}, nil
}

// Claim: a successful undelete exits with code 0, even if the versions cannot be listed afterwards.
func TestUndelete_SucceedsWithoutTheList(t *testing.T) {
	t.Parallel()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	cmdtest.NoError(t, err)
	server := grpc.NewServer()
	hawserv1.RegisterStateServer(server, onlyUndeletes{})
	go func() { _ = server.Serve(listener) }()
	defer server.Stop()
	got := want(t, cmdutil.ExitOK, "", "agent", "undelete", "a", "--timeout", "2m", "--endpoints", listener.Addr().String())
	if !strings.Contains(got.stdout, "the newest version is 7") || !strings.Contains(got.stderr, "not all versions") {
		t.Errorf("%+v", got)
	}
}
