// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/cluster/consensus"
	"github.com/hawserdb/hawser/gateway"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/layout"
	"github.com/hawserdb/hawser/internal/testutil/simnet"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: at a follower between regions, an undelete and its report finish within the 2 s for which
// released clients wait. The follower's reads include the delete before the request, and the request's
// own writes. Method: virtual time.
func TestUndelete_AtADistantFollower(t *testing.T) {
	const roundTrip, clientTimeout = 130 * time.Millisecond, 2 * time.Second
	conversations := map[string][]string{
		"an agent":          {"crew/a"},
		"a server's thread": {sampleRecord, layout.Checkpoints + "/" + sampleID, layout.Runs + "/" + sampleID + "/1"},
	}
	simtest.Run(t, func(t *testing.T) {
		network := simnet.New(0)
		network.Inject(simnet.Fault{Latency: roundTrip / 2, Matches: func(_, _ netip.Addr) bool { return true }})
		host := network.Host(netip.MustParseAddr("127.0.0.1"))
		c := hawsertest.StartCluster(t, 3, simtest.InMemory, func(cfg *cluster.Config) {
			cfg.Tuning.Ports = host
			cfg.Tuning.Raft = consensus.Timeouts{Commit: 50 * time.Millisecond}
		})
		follower := c.Node((c.Leader() + 1) % c.Size())
		s, err := gateway.New(gateway.Config{Endpoint: follower.ClientAddr(), Dial: follower.DialClient, Local: follower.LocalCalls()})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = s.Close(t.Context()) }()

		for what, names := range conversations {
			for _, name := range names {
				if _, err := c.Client().Agent(name).Save(t.Context(), []byte("{}"), client.WakeAt(name, time.Time{})); err != nil {
					t.Fatal(err)
				}
			}
			for _, name := range names {
				if err := c.Client().Agent(name).Delete(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			response, began := httptest.NewRecorder(), time.Now()
			s.ServeHTTP(response, httptest.NewRequestWithContext(t.Context(), "POST", "http://localhost/v1/undelete/"+names[0], nil))
			took, body := time.Since(began), response.Body.String()
			t.Logf("the undelete of %s takes %v", what, took)
			if response.Code != http.StatusOK {
				t.Fatalf("%s: status %d, want 200: %s", what, response.Code, body)
			}
			if took >= clientTimeout {
				t.Errorf("%s: the undelete takes %v, want less than %v", what, took, clientTimeout)
			}
			if got := strings.Count(body, "a worker starts it at once"); got != len(names) {
				t.Errorf("%s: the report names the work of %d agents, want %d: %s", what, got, len(names), body)
			}
			if strings.Contains(body, `"missing"`) {
				t.Errorf("%s: the response names undeleted agents as missing: %s", what, body)
			}
		}
	})
}
