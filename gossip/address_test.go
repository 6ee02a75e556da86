// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gossip

import (
	"context"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func TestChooseIP(t *testing.T) {
	own := netip.MustParseAddr("10.0.0.7")
	for name, test := range map[string]struct{ resolved, bound, current, want string }{
		"bound to one IP, stale name": {"10.0.0.6", "10.0.0.7", "", "10.0.0.7"},
		"bound to one IP behind NAT":  {"203.0.113.1", "10.0.0.7", "", "203.0.113.1"},
		"old and new record":          {"10.0.0.6 10.0.0.7", "0.0.0.0", "10.0.0.6", "10.0.0.7"},
		"the record was corrected":    {"10.0.0.7", "0.0.0.0", "10.0.0.6", "10.0.0.7"},
		"another cache is stale":      {"10.0.0.6", "0.0.0.0", "10.0.0.7", "10.0.0.7"},
		"the NAT address changed":     {"203.0.113.2", "0.0.0.0", "203.0.113.1", "203.0.113.2"},
		"round-robin records":         {"203.0.113.2 203.0.113.1", "0.0.0.0", "203.0.113.1", "203.0.113.1"},
	} {
		var ips []netip.Addr
		for ip := range strings.FieldsSeq(test.resolved) {
			ips = append(ips, netip.MustParseAddr(ip))
		}
		current, _ := netip.ParseAddr(test.current)
		if got := chooseIP(ips, netip.MustParseAddr(test.bound), current, func(ip netip.Addr) bool { return ip == own }); got.String() != test.want {
			t.Errorf("%s: got %s, want %s", name, got, test.want)
		}
	}
}

// fakeDNS resolves every name to the stored IP address, and fails if that is empty.
type fakeDNS struct{ atomic.Value }

func (d *fakeDNS) LookupNetIP(context.Context, string, string) ([]netip.Addr, error) {
	ip, err := netip.ParseAddr(d.Load().(string))
	return []netip.Addr{ip}, err
}

// A pool that is bound to a wildcard address detects that the DNS record of its advertised host
// name was stale. A pool that is bound to one IP address ignores a stale or missing record.
func TestPool_AddressChanged(t *testing.T) {
	var record fakeDNS
	named := func(bind string) option {
		return func(c *Config) {
			c.BindAddr, c.AdvertiseAddr = bind, "node.test:0"
			c.Resolver = &record
		}
	}
	record.Store("127.0.0.9")
	wildcard := start(t, "a", named("0.0.0.0:0"))
	for _, next := range []string{"127.0.0.9", "", "127.0.0.1"} {
		record.Store(next)
		if got, want := wildcard.AddressChanged(t.Context()), next == "127.0.0.1"; got != want {
			t.Errorf("record %q: AddressChanged = %v", next, got)
		}
		if p := start(t, "b", named("127.0.0.1:0")); !strings.HasPrefix(p.Address(), "127.0.0.1:") || p.AddressChanged(t.Context()) {
			t.Errorf("record %q: a pool on one IP address advertises %s", next, p.Address())
		}
	}
}

// Members that restart at each other's addresses, before their failure is detected, find each other.
func TestPool_ReturnsOnReusedAddress(t *testing.T) {
	a, b, c := three(t)
	_, _ = b.Close(), c.Close()
	at := func(p *Pool) option { return func(c *Config) { c.BindAddr = p.Address() } }
	seeds := seeded(a.Address(), b.Address(), c.Address())
	b, c = start(t, "b", at(c), seeds), start(t, "c", at(b), seeds)
	for _, p := range []*Pool{a, b, c} {
		within(t, time.Minute, "all members are alive at their new addresses", func() bool {
			return sees(p, "a", "b", "c") && member(p, "b").GossipAddress == b.Address() && member(p, "c").GossipAddress == c.Address()
		})
	}
}
