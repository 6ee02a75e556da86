// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backupclient

import (
	"bytes"
	"context"
	"testing"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: a restore and its dry run refuse an archive with tags or of format 5 before they change a
// cluster in which a node is too old for it. They accept other archives, and a node that has not
// reported its level yet.
func TestRestore_NeedsNewNodes(t *testing.T) {
	for name, test := range map[string]struct {
		tags              []string
		self, other       uint32
		hasLog, isRefused bool
	}{
		"old node":          {tags: []string{"user=anna"}, self: 4, isRefused: true},
		"old peer":          {tags: []string{"user=anna"}, self: 5, other: 4, isRefused: true},
		"unknown peer":      {tags: []string{"user=anna"}, self: 5},
		"untagged data":     {self: 4, other: 4},
		"log, old peer":     {hasLog: true, self: 7, other: 6, isRefused: true},
		"log, unknown peer": {hasLog: true, self: 7},
	} {
		t.Run(name, func(t *testing.T) {
			simtest.Run(t, func(t *testing.T) {
				ctx, source := t.Context(), dialExporter(t, simtest.StartCluster(t, 1, simtest.InMemory).Endpoint(0), test.hasLog)
				var file bytes.Buffer
				if _, err := source.Agent("chat").Save(ctx, []byte("{}"), client.Tags(test.tags...)); err != nil {
					t.Fatal(err)
				}
				if _, err := Save(ctx, source, &file, SaveOptions{}); err != nil {
					t.Fatal(err)
				}
				conn := startWithLevels(t, test.self, test.other)
				for _, isDryRun := range []bool{true, false} {
					_, err := Restore(ctx, conn, openArchive(t, file.Bytes()), RestoreOptions{DryRun: isDryRun})
					if (err != nil) != test.isRefused || err != nil && hawser.ReasonOf(err) != hawser.ReasonFeatureLevel {
						t.Errorf("dry run %t: %v", isDryRun, err)
					}
				}
				if err := (Options{}).checkEmpty(ctx, conn); test.isRefused && err != nil {
					t.Error(err)
				}
			})
		})
	}
}

// startWithLevels starts a node whose status reports that it supports the feature level self, and
// that a peer supports the level other.
func startWithLevels(t *testing.T, self, other uint32) *client.Client {
	t.Helper()
	aged.Exempt(t, "a full restore needs a new cluster")
	rewrite := func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
		err := invoke(ctx, method, req, reply, cc, opts...)
		if status, ok := reply.(*hawserv1.StatusResponse); ok && err == nil {
			status.Self.FeatureLevel, status.Members = self, []*hawserv1.Member{{Id: "peer", FeatureLevel: other}}
		}
		return err
	}
	conn, err := simtest.Client(client.Config{
		Endpoints:   []string{simtest.StartCluster(t, 1, simtest.InMemory).Endpoint(0)},
		DialOptions: []grpc.DialOption{grpc.WithChainUnaryInterceptor(rewrite)},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}
