// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package hawsertest_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/hawsertest"
)

// Claim: a partitioned program loses its agent to a waiting instance, notices the loss, and reaches
// the cluster again after Mend.
func TestLink_AgentMoves(t *testing.T) {
	cluster := hawsertest.StartCluster(t, 1)
	var link hawsertest.Link
	far, err := client.Dial(client.Config{Endpoints: []string{cluster.Endpoint(0)}, DialOptions: []grpc.DialOption{link.DialOption()}})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = far.Close() }()
	lost, err := far.Agent("crew/one").Claim(t.Context(), client.TTL(time.Second))
	if err != nil {
		t.Fatal(err)
	}
	link.Cut()
	taken, err := cluster.Client().Agent("crew/one").Claim(t.Context(), client.TTL(time.Second))
	if err != nil {
		t.Fatal(err)
	}
	select {
	case <-lost.Done():
	case <-time.After(time.Minute):
		t.Fatal("the one that is cut off does not notice")
	}
	link.Mend()
	cluster.Eventually("the cluster is in reach again", func() error {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, err := far.Agent("crew/two").Save(ctx, []byte("here again"))
		return err
	})
	if _, err := lost.Save(t.Context(), []byte("too late")); !errors.Is(err, hawser.ErrOwnershipLost) && !errors.Is(err, hawser.ErrFenced) && !errors.Is(err, hawser.ErrLeaseExpired) {
		t.Errorf("a save under the lost claim: %v", err)
	}
	if _, err := taken.Save(t.Context(), []byte("mine")); err != nil {
		t.Error(err)
	}
}

// Claim: a request over a cut link blocks until Mend, or until its context ends.
func TestLink_HTTP(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer server.Close()
	var link hawsertest.Link
	transport := &http.Transport{DialContext: link.DialContext}
	defer transport.CloseIdleConnections()
	c := &http.Client{Transport: transport}
	if status, err := post(t.Context(), c, server.URL); status != http.StatusOK {
		t.Fatal(err)
	}
	link.Cut()
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if _, err := post(ctx, c, server.URL); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("over a link that is cut: %v", err)
	}
	time.AfterFunc(50*time.Millisecond, link.Mend)
	if status, err := post(t.Context(), c, server.URL); status != http.StatusOK {
		t.Errorf("after it was mended: %v", err)
	}
}
