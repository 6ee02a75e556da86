// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"context"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/cluster"
)

// hostsFile resolves each of its names to one address.
type hostsFile map[string]string

func (h hostsFile) LookupNetIP(_ context.Context, _, host string) ([]netip.Addr, error) {
	if h[host] == "" {
		return nil, &net.DNSError{Name: host, IsNotFound: true}
	}
	return []netip.Addr{netip.MustParseAddr(h[host])}, nil
}

// Claim: a node gets a warning for each address on loopback, but only if it joins other machines.
func TestWarnings_Loopback(t *testing.T) {
	const both = "--peer-addr --gossip-addr"
	for name, tt := range map[string]struct{ listen, advertise, join, want string }{
		"loopback":                  {"127.0.0.1", "", "10.0.0.2:7421", both},
		"IPv6":                      {"[::1]", "", "n2:7421", both},
		"own name in /etc/hosts":    {"debian", "", "debian:7421 n2:7421", both + " --client-addr --http-addr"},
		"advertised in /etc/hosts":  {"0.0.0.0", "debian", "n2:7421", ""},
		"advertised loopback":       {"0.0.0.0", "localhost", "n2:7421", "--advertise-host"},
		"peer that is not in DNS":   {"127.0.0.1", "", "new:7421", both},
		"all interfaces":            {"0.0.0.0", "n1", "n2:7421", ""},
		"bound to a public address": {"10.0.0.1", "debian", "n2:7421", ""},
		"cluster on one machine":    {"127.0.0.1", "", "127.0.0.2:7421 debian:7431", ""},
		"single node":               {"127.0.0.1", "", "", ""},
	} {
		cfg := cluster.Config{
			ClientAddr: tt.listen + ":7420", PeerAddr: tt.listen + ":7421", GossipAddr: tt.listen + ":7422", HTTPAddr: tt.listen + ":7480",
			AdvertiseHost: tt.advertise, Join: strings.Fields(tt.join),
		}
		cfg.Tuning.Resolver = hostsFile{"debian": "127.0.1.1", "n1": "10.0.0.1", "n2": "10.0.0.2"}
		var flags []string
		for _, warning := range cfg.Warnings(t.Context()) {
			flags = append(flags, strings.Fields(warning)[0])
		}
		if got := strings.Join(flags, " "); got != tt.want {
			t.Errorf("%s: got warnings about %q, want %q", name, got, tt.want)
		}
	}
}
