// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
)

// fullOfClients is what a node answers that has as many as it may.
const fullOfClients = "has as many clients as it may"

// withReason begins an error of calls that no node has executed with the reason, if it is
// known: the text of the last attempt, which tells it, stands at the end. Else it returns nil.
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

// proxyTo returns the proxy by which one of the endpoints is reached, "" for none. It leaves
// out a password.
func proxyTo(endpoints []string) string {
	for _, address := range endpoints {
		proxy, err := http.ProxyFromEnvironment(&http.Request{URL: &url.URL{Scheme: "https", Host: address}})
		if err == nil && proxy != nil {
			return proxy.Redacted()
		}
	}
	return ""
}
