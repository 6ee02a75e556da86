// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil/promlint"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// metricsOf returns the page of a node's metrics.
func metricsOf(t *testing.T, n *cluster.Node, query string) []byte {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+n.HTTPAddr()+"/metrics"+query, nil)
	if err != nil {
		t.Fatal(err)
	}
	return pageOf(t, req)
}

// pageOf returns the body of the response to req, which must succeed.
func pageOf(t *testing.T, req *http.Request) []byte {
	t.Helper()
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	page, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		t.Fatalf("%s, %v: %s", resp.Status, err, page)
	}
	return page
}

// lintMetrics checks a node's metrics by the rules of "promtool check metrics".
func lintMetrics(t *testing.T, n *cluster.Node) {
	t.Helper()
	problems, err := promlint.New(bytes.NewReader(metricsOf(t, n, ""))).Lint()
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range problems {
		t.Errorf("node %s: %s: %s", n.ID(), p.Metric, p.Text)
	}
}

// Claim: a node exports the metrics of its process, except in a simulation. Process metrics would
// make a simulation depend on the real machine.
func TestMetrics_ProcessOnlyInRealTime(t *testing.T) {
	check := func(t *testing.T, n *cluster.Node, want bool) {
		t.Helper()
		lintMetrics(t, n)
		page := string(metricsOf(t, n, ""))
		for _, prefix := range []string{"go_", "process_"} {
			if got := strings.Contains(page, "\n"+prefix); got != want {
				t.Errorf("/metrics has %s metrics: got %t, want %t", prefix, got, want)
			}
		}
	}
	t.Run("virtual time", func(t *testing.T) {
		simtest.Run(t, func(t *testing.T) {
			check(t, simtest.StartCluster(t, 1).Node(0), false)
		})
	})
	t.Run("real time", func(t *testing.T) {
		check(t, hawsertest.StartCluster(t, 1).Node(0), true)
	})
}

// The exported metrics follow the Prometheus conventions, by the rules of "promtool check metrics".
// The leader's metrics name the members and the writing agents.
func TestMetrics_Conventions(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 3)
		c.Eventually("the leader names its members and the agent", func() error {
			if _, err := c.Client().Agent("writer").Save(t.Context(), []byte("x"), client.Overwrite()); err != nil {
				return err
			}
			if _, err := c.Client().Agent("mail/a").Save(t.Context(), []byte("x"), client.Overwrite(), client.WakeAt("mail", time.Time{})); err != nil {
				return err
			}
			page := string(metricsOf(t, c.Node(c.Leader()), ""))
			wanted := []string{`hawser_agent_save_rate{agent="default/writer"}`, `hawser_queue_due{queue="default/mail",topic=""} 1`}
			for i := range 3 {
				if i != c.Leader() {
					wanted = append(wanted, fmt.Sprintf("hawser_member_lag_entries{member=%q}", c.Node(i).ID()))
				}
			}
			for _, want := range wanted {
				if !strings.Contains(page, "\n"+want) {
					return errors.New("no " + want)
				}
			}
			return nil
		})
		for i := range 3 {
			lintMetrics(t, c.Node(i))
		}
	})
}

// Claim: without a token for the whole cluster, the probes and metrics name no namespace, agent, queue
// or topic. Every metric is still exported, and series without such names are unchanged, so the alerts
// and the dashboard work.
func TestMetrics_NameNoTenantWithoutFullAccess(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 2)
		root := guarded(t, c)
		admin := as(t, c, 0, root)
		partial := identity(t, admin, client.AccessRule{Identity: "ci", Role: "write", Namespace: "default", Prefix: "patients/ada"})
		get := func(path, token string) string {
			r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+c.Node(c.Leader()).HTTPAddr()+path, nil)
			if err != nil {
				t.Fatal(err)
			}
			if token != "" {
				r.Header.Set("Authorization", "Bearer "+token)
			}
			return string(pageOf(t, r))
		}
		c.Eventually("the administrator sees the names", func() error {
			for _, prefix := range []string{"patients/ada", "patients/bob"} {
				_, err := admin.Agent(prefix+"/chat").Save(t.Context(), []byte("x"), client.Overwrite(),
					client.WakeAt(prefix, time.Time{}), client.Label(hawser.LabelTopic, "oncology"))
				if err != nil {
					return err
				}
			}
			if page := get("/metrics", root); !strings.Contains(page, `hawser_queue_due{queue="default/patients/bob",topic="oncology"} 1`) ||
				!strings.Contains(page, `{agent="default/patients/bob/chat"}`) {
				return errors.New("a queue or an agent is missing")
			}
			return nil
		})
		names, hidden := regexp.MustCompile(`default/|patients|oncology`), regexp.MustCompile(`\{(agent|queue)=.*\}`)
		for _, token := range []string{"", partial} {
			for _, path := range []string{"/healthz", "/readyz", "/metrics"} {
				full, page := get(path, root), "\n"+get(path, token)
				if name := names.FindString(page); name != "" {
					t.Errorf("%s contains %q", path, name)
				}
				if !strings.HasPrefix(path, "/metrics") {
					continue
				}
				if !strings.Contains(page, "\nhawser_queue_due 2\n") {
					t.Errorf("%s lacks the total of the queues", path)
				}
				for line := range strings.Lines(hidden.ReplaceAllString(full, "")) {
					if series := line[:strings.LastIndexByte(line, ' ')+1]; !strings.Contains(page, "\n"+series) {
						t.Errorf("%s lacks %s; extend publicLabels or gaugeAggregates", path, series)
					}
				}
			}
		}
	})
}
