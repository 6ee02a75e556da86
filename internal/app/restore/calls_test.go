// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package restore

import (
	"bytes"
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/app/backupclient"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
	"github.com/hawserdb/hawser/snapshot"
)

// archiveOfCrew saves n agents below crew, and returns their archive.
func archiveOfCrew(t *testing.T, c *client.Client, n int) *snapshot.Archive {
	t.Helper()
	for i := range n {
		if _, err := c.Agent(fmt.Sprint("crew/", i)).Save(t.Context(), []byte("{}")); err != nil {
			t.Fatal(err)
		}
	}
	time.Sleep(time.Second) // virtual time: the archive is newer than its agents
	var file bytes.Buffer
	if _, err := backupclient.Save(t.Context(), c, &file, backupclient.SaveOptions{Namespace: hawser.DefaultNamespace}); err != nil {
		t.Fatal(err)
	}
	archive, err := snapshot.Open(bytes.NewReader(file.Bytes()), int64(file.Len()))
	if err != nil {
		t.Fatal(err)
	}
	return archive
}

// Claim: an unchanged agent costs three calls. The plan reads its head and its inbox, and Apply its head.
func TestRestore_CallsForUnchangedAgents(t *testing.T) {
	const agents, maxOtherCalls = 64, 10
	simtest.Run(t, func(t *testing.T) {
		cluster := simtest.StartCluster(t, 1)
		archive := archiveOfCrew(t, cluster.Client(), agents)
		var calls atomic.Int64
		count := func(ctx context.Context, method string, in, out any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, options ...grpc.CallOption) error {
			calls.Add(1)
			return invoke(ctx, method, in, out, conn, options...)
		}
		conn, err := simtest.Client(client.Config{Endpoints: []string{cluster.Endpoint(0)}, DialOptions: []grpc.DialOption{grpc.WithChainUnaryInterceptor(count)}})
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()

		plan, err := NewPlan(t.Context(), conn, archive, Request{Prefix: "crew", Timeout: time.Minute, Note: func(note string) { t.Error(note) }})
		if err != nil {
			t.Fatal(err)
		}
		if err := plan.Apply(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got := calls.Load(); got < 3*agents || got > 3*agents+maxOtherCalls {
			t.Errorf("got %d calls for %d agents, want three each and at most %d others", got, agents, maxOtherCalls)
		}
	})
}
