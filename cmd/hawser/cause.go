// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
)

// fullOfClients is part of the error from a node that has reached its connection limit.
const fullOfClients = "has as many clients as it may"

// withReason prefixes the error of a call that no node executed with its cause, which otherwise
// appears only at the end of the text. It returns nil if the cause is unknown.
func withReason(err error, endpoints []string) error {
	if strings.Contains(err.Error(), fullOfClients) {
		return hint(fmt.Errorf("the node is full of clients: %w", err),
			"name more nodes in --endpoints, close clients that are not needed, or let the node open more files (ulimit -n, LimitNOFILE)")
	}
	if proxy := proxyTo(endpoints); proxy != "" {
		return hint(fmt.Errorf("by way of the proxy %s, which HTTPS_PROXY names: %w", proxy, err),
			"if the nodes need no proxy, put their names or addresses into NO_PROXY; asked %s", strings.Join(endpoints, ", "))
	}
	return nil
}

// proxyTo returns the URL of the proxy for one of the endpoints, with its password redacted, or ""
// if there is no proxy.
func proxyTo(endpoints []string) string {
	for _, address := range endpoints {
		proxy, err := http.ProxyFromEnvironment(&http.Request{URL: &url.URL{Scheme: "https", Host: address}})
		if err == nil && proxy != nil {
			return proxy.Redacted()
		}
	}
	return ""
}
