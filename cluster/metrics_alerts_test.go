// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"encoding/json"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

const prometheusFiles = "../deploy/hawser/files/"

// rule is a Prometheus alerting rule.
type rule struct {
	Alert, Expr         string
	Labels, Annotations map[string]string
}

func readRules(t *testing.T) []rule {
	t.Helper()
	text, err := os.ReadFile(prometheusFiles + "hawser.rules.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var file struct{ Groups []struct{ Rules []rule } }
	if err := yaml.Unmarshal(text, &file); err != nil || len(file.Groups) != 1 {
		t.Fatalf("%d groups, %v", len(file.Groups), err)
	}
	return file.Groups[0].Rules
}

// readBoard returns the expressions of the Grafana dashboard.
func readBoard(t *testing.T) (expressions []string) {
	t.Helper()
	text, err := os.ReadFile(prometheusFiles + "hawser.dashboard.json")
	if err != nil {
		t.Fatal(err)
	}
	var board struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	if err := json.Unmarshal(text, &board); err != nil {
		t.Fatal(err)
	}
	for _, p := range board.Panels {
		for _, target := range p.Targets {
			expressions = append(expressions, target.Expr)
		}
	}
	return expressions
}

// The alerts and the dashboard use only metrics that nodes export.
func TestAlerts_MetricsExist(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 2)
		if _, err := c.Client().Agent("a").Save(t.Context(), []byte("x"), client.Overwrite()); err != nil {
			t.Fatal(err)
		}
		asked := readBoard(t)
		for _, r := range readRules(t) {
			asked = append(asked, r.Expr)
		}
		if len(asked) < 20 {
			t.Fatalf("only %d expressions", len(asked))
		}
		name := regexp.MustCompile(`\bhawser_\w+`)
		c.Eventually("the nodes have all metrics", func() error {
			pages := "\n" + string(metricsOf(t, c.Node(0), "")) + string(metricsOf(t, c.Node(1), ""))
			for _, expression := range asked {
				for _, metric := range name.FindAllString(expression, -1) {
					if strings.HasPrefix(metric, "hawser_backup_drill_") { // exported by "hawser backup drill", whose test covers them
						continue
					}
					if !strings.Contains(pages, "\n"+metric+"{") && !strings.Contains(pages, "\n"+metric+" ") {
						return &missing{metric, expression}
					}
				}
			}
			return nil
		})
	})
}

type missing struct{ metric, expression string }

func (m *missing) Error() string { return "no node has " + m.metric + ", for " + m.expression }

// Each alert has a severity and a runbook, and each condition has a runbook under its own name.
// Critical conditions raise a critical alert.
func TestAlerts_HaveRunbooks(t *testing.T) {
	page, err := os.ReadFile("../docs/alerts.md")
	if err != nil {
		t.Fatal(err)
	}
	var critical []string
	for _, k := range cluster.Conditions() {
		if k.Critical {
			critical = append(critical, k.Name)
		}
		if !strings.Contains(string(page), "\n### "+k.Name+"\n") {
			t.Errorf("docs/alerts.md has no section for %s", k.Name)
		}
	}
	for _, r := range readRules(t) {
		if !slices.Contains([]string{"critical", "warning"}, r.Labels["severity"]) || r.Annotations["summary"] == "" {
			t.Errorf("%s has severity %q and summary %q", r.Alert, r.Labels["severity"], r.Annotations["summary"])
		}
		if !strings.Contains(string(page), "\n### "+r.Alert+"\n") {
			t.Errorf("docs/alerts.md has no section for %s", r.Alert)
		}
		_, anchor, _ := strings.Cut(r.Annotations["runbook_url"], "/docs/alerts.md#")
		ofCondition := strings.Contains(r.Expr, "hawser_condition")
		if want := strings.ToLower(r.Alert); !ofCondition && anchor != want || ofCondition && anchor != "{{ $labels.name }}" {
			t.Errorf("%s has the runbook %q", r.Alert, r.Annotations["runbook_url"])
		}
		if ofCondition && !strings.Contains(r.Expr, `"`+strings.Join(critical, "|")+`"`) {
			t.Errorf("%s names other critical conditions than %q", r.Alert, critical)
		}
	}
}
