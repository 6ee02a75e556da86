// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"strings"
	"testing"

	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: users can follow a link from any site to the console, if the link uses one of the node's
// host names. Pages of other sites cannot load the console's files. The console does not shadow any
// path of the API.
func TestConsole_WhoGetsIt(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		a := serve(t, simtest.StartCluster(t, 1, simtest.InMemory), 0)
		const visit = "Sec-Fetch-Dest: document"
		for _, tt := range []struct {
			method, path string
			headers      []string
			status       int
		}{
			{"GET", "/", nil, 200},
			{"HEAD", "/", nil, 200},
			{"GET", "/", []string{"Sec-Fetch-Site: cross-site", visit}, 200},
			{"GET", "/console.js", []string{"Sec-Fetch-Site: same-origin"}, 200},
			{"GET", "/", []string{"Sec-Fetch-Site: cross-site", "Sec-Fetch-Dest: iframe"}, 403},
			{"GET", "/console.js", []string{"Sec-Fetch-Site: cross-site"}, 403},
			{"GET", "/v1/cluster", []string{"Sec-Fetch-Site: cross-site", visit}, 403},
			{"GET", "/", []string{"Host: evil.example", visit}, 403},
			{"POST", "/", nil, 501},
			{"GET", "/index.html", nil, 501},
		} {
			got := a.call(tt.method, tt.path, "", tt.headers...)
			if got.StatusCode != tt.status {
				t.Errorf("%s %s %v: %s", tt.method, tt.path, tt.headers, got.Status)
			}
			if policy := got.Header.Get("Content-Security-Policy"); tt.status == 200 && !strings.Contains(policy, "frame-ancestors 'none'") {
				t.Errorf("%s may be framed: %q", tt.path, policy)
			}
		}
	})
}
