// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"crypto/x509"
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

// CertifiedHost reports whether the node's certificate, which may be nil, is valid for host.
//
// A wildcard counts only if the request came over TLS. Another party may control a name below the
// wildcard, and needs no certificate to serve a page there in plain HTTP.
func CertifiedHost(host string, certificate *x509.Certificate, isTLS bool) bool {
	if certificate == nil {
		return false
	}
	if isTLS {
		return certificate.VerifyHostname(host) == nil
	}
	_, isListed := KnownHost(host, certificate.DNSNames)
	return isListed
}
