// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"net"
	"net/netip"
	"slices"
	"strings"
)

// KnownHost reports whether the Host header of a request names this node: by an IP address, as
// localhost, or by one of names. It also returns the host without its port.
//
// A web page whose own name is made to lead to the node has the same origin for a browser, and its
// requests differ only in this header. No page can do that with an IP address.
func KnownHost(header string, names []string) (host string, isKnown bool) {
	host = header
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	host = strings.TrimSuffix(strings.TrimPrefix(host, "["), "]")
	isHost := func(name string) bool {
		return name != "" && strings.EqualFold(strings.TrimSuffix(name, "."), strings.TrimSuffix(host, "."))
	}
	_, err := netip.ParseAddr(host)
	return host, err == nil || isHost("localhost") || slices.ContainsFunc(names, isHost)
}
