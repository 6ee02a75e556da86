// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"testing"
	"testing/synctest"
)

// A node waits for its own name to resolve until it is stopped, and does not retry other errors.
func TestRetryUntilResolved_WaitsForDNS(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		unknown := fmt.Errorf("listen: %w", &net.DNSError{Err: "no such host", Name: "n1.hawser", IsNotFound: true})
		for _, end := range []error{nil, errors.New("the port is taken")} {
			calls := 0
			got, err := retryUntilResolved(t.Context(), slog.New(slog.DiscardHandler), func() (int, error) {
				if calls++; calls < 100 {
					return 0, unknown
				}
				return calls, end
			})
			if got != 100 || !errors.Is(err, end) {
				t.Errorf("%d calls, %v; want %v", got, err, end)
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), 10*resolveRetryInterval)
		defer cancel()
		if _, err := retryUntilResolved(ctx, slog.New(slog.DiscardHandler), func() (int, error) { return 0, unknown }); !errors.Is(err, unknown) {
			t.Errorf("told to stop: %v", err)
		}
	})
}

// A node counts as one initial peer, whether --join lists it by IP address or by name.
func TestConfig_AdvertisedPeer(t *testing.T) {
	bound := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 42001}
	for _, test := range []struct {
		peer, advertise, join string
		expect                int
		want                  string
	}{
		{"localhost:42001", "", "LOCALHOST:42001", 2, "localhost:42001"},
		{"localhost:42001", "", "127.0.0.1:42001", 2, "127.0.0.1:42001"},
		{"localhost:42001", "", "localhost.:42001", 2, "localhost.:42001"},
		{"127.0.0.1:42001", "", "localhost:42001", 2, "localhost:42001"},
		{"0.0.0.0:42001", "127.0.0.1", "localhost:42001", 2, "localhost:42001"},
		{"127.0.0.1:0", "", "127.0.0.1:42001", 2, "127.0.0.1:42001"},
		{"localhost:42001", "n1", "localhost:42001", 0, "n1:42001"},
		{"127.0.0.1:42001", "", "localhost:42021", 3, "127.0.0.1:42001"}, // --join lists only the other nodes
		{"127.0.0.1:42001", "", "localhost:42021", 2, "127.0.0.1:42001"}, // a later check rejects this configuration
	} {
		cfg := Config{PeerAddr: test.peer, AdvertiseHost: test.advertise, Join: []string{"localhost:42011", test.join}, BootstrapExpect: test.expect}
		if got, err := cfg.advertisedPeer(t.Context(), bound, false); got != test.want || err != nil {
			t.Errorf("%+v: got %s, %v", test, got, err)
		}
	}
	cfg := Config{PeerAddr: "127.0.0.1:42001", Join: []string{"localhost:42001"}, BootstrapExpect: 1}
	if got, err := cfg.advertisedPeer(t.Context(), bound, true); got != "127.0.0.1:42001" || err != nil {
		t.Errorf("a member: %s, %v", got, err)
	}
}

// A node finds a shorter or longer form of its name in --join without DNS.
func TestFindAlias_OtherFormOfName(t *testing.T) {
	for own, join := range map[string][]string{
		"h-1.nodes.agents.test:7421": {"h-1.nodes:7421", "h-10.nodes:7421", "h-1.nodes:7431"},
		"h-1.nodes:7421":             {"h-1.nodes.agents.test:7421", "h-1.nodes2.agents.test:7421"},
	} {
		if got, err := findAlias(t.Context(), own, join); got != join[0] || err != nil {
			t.Errorf("%s: got %s, %v", own, got, err)
		}
	}
}
