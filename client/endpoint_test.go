// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
)

// The endpoints of a host name use different addresses. A node with an IPv4 and an IPv6 address is
// one endpoint, which uses the address that accepts a connection.
func TestHost_Connect(t *testing.T) {
	for name, test := range map[string]struct {
		addresses []string
		index     int
		dead      string
		found     int
		want      []string
	}{
		"one":                  {[]string{"10.0.0.1"}, 0, "", 1, []string{"10.0.0.1:1"}},
		"one of each family":   {[]string{"::1", "10.0.0.1"}, 0, "", 1, []string{"10.0.0.1:1"}},
		"first of three":       {[]string{"10.0.0.3", "10.0.0.1", "10.0.0.2"}, 0, "", 3, []string{"10.0.0.1:1"}},
		"last of three":        {[]string{"10.0.0.3", "10.0.0.1", "10.0.0.2"}, 2, "", 3, []string{"10.0.0.3:1"}},
		"one has gone":         {[]string{"10.0.0.3", "10.0.0.1"}, 2, "", 2, []string{"10.0.0.1:1"}},
		"only the sixth takes": {[]string{"fd::2", "10.0.0.1", "10.0.0.2", "fd::1"}, 1, "10.0.0.2:1", 2, []string{"10.0.0.2:1", "[fd::2]:1"}},
	} {
		found, dialled := 0, []string(nil)
		h := &host{
			name: "n", port: "1", index: test.index, onResolve: func(n int) bool { found = n; return false },
			lookup: func(context.Context, string) ([]string, error) { return slices.Clone(test.addresses), nil },
			dial: func(_ context.Context, _, address string) (net.Conn, error) {
				if dialled = append(dialled, address); address == test.dead {
					return nil, errors.New("refused")
				}
				return nil, nil //nolint:nilnil // the test checks only which addresses are dialed, so it needs no connection
			},
		}
		if _, err := h.connect(t.Context(), ""); err != nil || found != test.found || !slices.Equal(dialled, test.want) {
			t.Errorf("%s: dialled %v, found %d addresses, %v", name, dialled, found, err)
		}
	}
}

// If a node's address in one IP family never answers, the client still has time to connect to its
// address in the other family.
func TestHost_ConnectPastSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &host{
			name: "n", port: "1", onResolve: func(int) bool { return false },
			lookup: func(context.Context, string) ([]string, error) {
				return []string{"10.0.0.1", "10.0.0.2", "fd::1", "fd::2"}, nil
			},
			dial: func(ctx context.Context, _, address string) (net.Conn, error) {
				if address == "10.0.0.1:1" {
					<-ctx.Done()
				}
				return nil, ctx.Err()
			},
		}
		ctx, cancel := context.WithTimeout(t.Context(), connectWait)
		defer cancel()
		if _, err := h.connect(ctx, ""); err != nil {
			t.Error(err)
		}
	})
}

// Every address of a host name is an endpoint, and a call fails over to the next one.
func TestRouter_AddressesOfOneName(t *testing.T) {
	const address = "hawser.test:7420"
	r, err := newRouter([]string{address}, dialer(Config{}, &bearer{}))
	if err != nil {
		t.Fatal(err)
	}
	defer r.close()
	var way attemptOrder
	if !r.addAddresses(address, 3) || r.addAddresses(address, 2) {
		t.Error("it says wrongly whether there are more endpoints")
	}
	for range 3 {
		if _, _, err := r.pick(&way); err != nil {
			t.Fatal(err)
		}
	}
	if len(way.tried) != 3 || way.rounds != 0 {
		t.Errorf("%d endpoints in round %d", len(way.tried), way.rounds)
	}
	r.addAddresses(address, 100)
	if n := len(r.configured()); n != maxAddresses {
		t.Errorf("%d endpoints for 100 addresses", n)
	}
}

// An endpoint that contains quotes, as from an unprocessed HAWSER_ENDPOINTS, gets an error that
// names the quotes.
func TestConfig_EndpointWithQuotes(t *testing.T) {
	for endpoint, want := range map[string]string{`"n1:7420`: "contains quotes", `'n1:7420'`: "contains quotes", "n1": "missing port"} {
		if err := (Config{Endpoints: []string{endpoint}}).Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", endpoint, err)
		}
	}
}
