// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser/internal/async"
)

// Claim: only the first lookup waits for a slow name server. The resolver follows a changed address,
// keeps it while the name server fails, and forgets a name that was removed.
func TestResolver_RemembersAddresses(t *testing.T) {
	type step struct {
		situation, name string
		// The name server responds after delay, with address or err.
		delay   time.Duration
		address string
		err     error

		want     string
		wantWait time.Duration
	}
	const slow = 5 * time.Second
	down := &net.DNSError{IsTimeout: true}
	synctest.Test(t, func(t *testing.T) {
		var current atomic.Pointer[step]
		r := newResolver(nil, func(ctx context.Context, _, _ string) ([]netip.Addr, error) {
			s := current.Load()
			async.Sleep(ctx, s.delay)
			if s.err != nil {
				return nil, s.err
			}
			return []netip.Addr{netip.MustParseAddr(s.address)}, nil
		})
		defer r.cache.Close()
		r.configured = []string{"a", "b"}
		for _, s := range []step{
			{"first lookup", "a", slow, "10.0.0.1", nil, "10.0.0.1", slow},
			{"first use of another endpoint", "b", slow, "", down, "10.0.0.1", lookupWait},
			{"new address", "a", 0, "10.0.0.2", nil, "10.0.0.2", 0},
			{"new address, reported slowly", "a", slow, "10.0.0.3", nil, "10.0.0.2", lookupWait},
			{"failure", "a", 0, "", down, "10.0.0.3", 0},
			{"removed name", "a", 0, "", &net.DNSError{IsNotFound: true}, "", 0},
		} {
			current.Store(&s)
			began := time.Now()
			addresses, err := r.resolve(t.Context(), s.name)
			if got := strings.Join(addresses, " "); got != s.want || (err != nil) != (s.want == "") {
				t.Errorf("%s: got %q, %v; want %q", s.situation, got, err, s.want)
			}
			if took := time.Since(began); took != s.wantWait {
				t.Errorf("%s: waited %v, want %v", s.situation, took, s.wantWait)
			}
			time.Sleep(2 * slow)
		}
	})
}
