// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"strings"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/gateway"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: a node executes a request only if the request's Cluster-Id header allows the node's
// cluster. The node reveals its cluster ID only to a caller that is allowed to switch to that
// cluster.
func TestPin(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		n := simtest.StartCluster(t, 1, simtest.InMemory).Node(0)
		id := [16]byte{1}
		s, err := gateway.New(gateway.Config{Endpoint: n.ClientAddr(), Dial: n.DialClient, Cluster: func() (_, _ [16]byte, _ hawser.Generation) {
			return id, [16]byte{2}, 100
		}})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = s.Close(t.Context()) }()
		n.HandleHTTP(s)
		a := &api{t, "http://" + n.HTTPAddr()}
		zeros := strings.Repeat("0", 30)
		own, replaced, other := "01"+zeros, "02"+zeros, "03"+zeros

		for _, pin := range []string{other, other + ".1", other + ".101; or-newer"} {
			if got := a.call("PUT", "/v1/state/x", "1", "Cluster-Id: "+pin).want(t, 503, "wrong_cluster"); got.Header.Get("Cluster-Id") != "" {
				t.Errorf("the rejection of %q invites the client to switch", pin)
			}
		}
		for _, pin := range []string{"prod", own + ".", own + ".-1", other + "; or-newer"} {
			a.call("PUT", "/v1/state/x", "1", "Cluster-Id: "+pin).want(t, 400, "invalid")
		}
		for _, pin := range []string{"any", own, own + ".100", replaced + ".99", other + ".100; or-newer"} {
			if got := a.call("GET", "/v1/state/x", "", "Cluster-Id: "+pin).want(t, 404, "not_found").Header.Get("Cluster-Id"); got != own+".100" {
				t.Errorf("the response to %q names the cluster %q", pin, got)
			}
		}

		id = [16]byte{}
		a.call("GET", "/v1/state/x", "", "Cluster-Id: "+own).want(t, 503, "unavailable")
	})
}
