// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"net"
	"net/netip"
	"slices"
	"strings"
)

// KnownHost reports whether a request's Host header is an IP address, localhost or one of names. It
// also returns the host without its port.
//
// The check prevents DNS rebinding. If a web page's name is made to resolve to the node, the
// browser treats the node as the same origin, and only this header reveals it. Rebinding is not
// possible with an IP address.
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
