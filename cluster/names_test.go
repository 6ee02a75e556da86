// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/simnet"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: a node whose name leads to its previous address rejoins at once, but /readyz waits for the name.
// A slow or dead name server does not delay /readyz.
func TestHostName_OnlyReadinessWaitsForTheDNS(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		const name = "pod.hawser.test"
		current, previous := netip.MustParseAddr("127.0.0.1"), netip.MustParseAddr("127.0.0.9")
		dns := simnet.New(0)
		c := simtest.StartCluster(t, 3, simtest.InMemory, func(cfg *cluster.Config) { cfg.Tuning.Resolver = dns.Host(current) })
		pod := (c.Leader() + 1) % 3
		c.Configure(pod, func(cfg *cluster.Config) { cfg.AdvertiseHost = name })
		restart := func() {
			c.Kill(pod)
			c.Restart(pod)
			time.Sleep(3 * time.Second)
		}
		expect := func(when string, want int) {
			t.Helper()
			req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+strings.Replace(c.Node(pod).HTTPAddr(), name, current.String(), 1)+"/readyz", http.NoBody)
			resp, err := http.DefaultClient.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			defer resp.Body.Close()
			if resp.StatusCode != want {
				t.Errorf("%s: got status %d, want %d", when, resp.StatusCode, want)
			}
		}
		dns.SetName(name, current)
		restart()
		dns.SetName(name, previous)
		restart()
		expect("with an outdated name", http.StatusServiceUnavailable)
		dns.SetName(name, current)
		expect("with a current name", http.StatusOK)
		dns.InjectNames(simnet.NameFault{Delay: 5 * time.Second})
		restart()
		expect("with a slow name server", http.StatusOK)
		dns.InjectNames(simnet.NameFault{Delay: 10 * time.Second, Dead: true})
		restart()
		expect("without a name server", http.StatusOK)
	})
}
