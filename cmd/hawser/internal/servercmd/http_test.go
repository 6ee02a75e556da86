// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package servercmd

import (
	"io"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/hawsertest"
)

// Claim: the HTTP API is served on loopback. On other addresses it is served only with --insecure,
// and the error response explains that. Method: the node listens on loopback, but is configured as
// if it listened on another address.
func TestServer_APIOffOutside(t *testing.T) {
	c := hawsertest.StartCluster(t, 1)
	for _, tt := range []struct {
		address  string
		insecure bool
		want     int
	}{
		{"127.0.0.1:7480", false, http.StatusOK},
		{"localhost:7480", false, http.StatusOK},
		{"[::1]:7480", false, http.StatusOK},
		{"0.0.0.0:7480", false, http.StatusForbidden},
		{":7480", false, http.StatusForbidden},
		{"10.0.0.7:7480", false, http.StatusForbidden},
		{"0.0.0.0:7480", true, http.StatusOK},
	} {
		cfg := cluster.Config{HTTPAddr: tt.address, Insecure: tt.insecure, AdvertiseHost: "n1.example", Logger: slog.New(slog.DiscardHandler)}
		end, err := serveAPI(c.Node(0), cfg, []string{"hawser.example"}, nil)
		if err != nil {
			t.Fatal(err)
		}
		for _, host := range []string{"", "n1.example:7480", "hawser.example"} {
			r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+c.Node(0).HTTPAddr()+"/v1/cluster", nil)
			if err != nil {
				t.Fatal(err)
			}
			r.Host = host
			resp, err := http.DefaultClient.Do(r)
			if err != nil {
				t.Fatal(err)
			}
			body, _ := io.ReadAll(resp.Body)
			_ = resp.Body.Close()
			if resp.StatusCode != tt.want || tt.want == http.StatusForbidden && !strings.Contains(string(body), "--insecure") {
				t.Errorf("at %s, insecure %t, called %q: %s %s", tt.address, tt.insecure, host, resp.Status, body)
			}
		}
		if err := end(t.Context()); err != nil {
			t.Error(err)
		}
	}
}
