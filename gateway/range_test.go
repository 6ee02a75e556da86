// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/hawserdb/hawser/gateway"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// countedConn counts the bytes that are read.
type countedConn struct {
	net.Conn
	read *atomic.Int64
}

func (c countedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.read.Add(int64(n))
	return n, err
}

// Claim: reading a state in ranges transfers no more from the node than reading it whole. A range
// always comes from the version that a full read would return. Method: count the bytes that the API
// reads from its node.
func TestRange_PiecesCostWhatTheyBring(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 1, simtest.InMemory)
		n, read := c.Node(0), new(atomic.Int64)
		s, err := gateway.New(gateway.Config{Endpoint: n.ClientAddr(), Dial: func(ctx context.Context) (net.Conn, error) {
			conn, err := n.DialClient(ctx)
			return countedConn{conn, read}, err
		}})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = s.Close(context.WithoutCancel(t.Context())) })
		n.HandleHTTP(s)
		a, state, big := &api{t, "http://" + n.HTTPAddr()}, make([]byte, 1<<20), c.Client().Agent("big")
		_, _ = rand.Read(state)
		if _, err := big.Save(t.Context(), state); err != nil {
			t.Fatal(err)
		}
		got := ""
		for at := 0; at < len(state); at += 100_000 {
			got += a.call("GET", "/v1/state/big", "", fmt.Sprintf("Range: bytes=%d-%d", at, at+99_999)).want(t, http.StatusPartialContent, "").body
		}
		a.call("GET", "/v1/state/big", "", "Range: bytes=2000000-").want(t, http.StatusRequestedRangeNotSatisfiable, "")
		if got != string(state) || read.Load() > 3<<19 {
			t.Errorf("%d bytes in pieces, for which the node sent %d", len(got), read.Load())
		}
		a.call("GET", "/v1/state/big", "", "Range: bytes=0-2").want(t, http.StatusPartialContent, "") // the state is cached again
		copy(state, "new")
		if _, err := big.Save(t.Context(), state); err != nil {
			t.Fatal(err)
		}
		if got := a.call("GET", "/v1/state/big", "", "Range: bytes=0-2").body; got != "new" {
			t.Errorf("after a save: %q", got)
		}
		a.call("POST", "/v1/remove/big", `{"versions":[1]}`).want(t, http.StatusNoContent, "")
		a.call("GET", "/v1/state/big?version=1", "", "Range: bytes=0-2").want(t, http.StatusGone, "version_gone")
	})
}
