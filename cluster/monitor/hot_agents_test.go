// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
)

// savedBy returns the state machine's result for a save of the given size.
func savedBy(name string, bytes int64) fsm.Applied {
	id := hawser.AgentID{Namespace: "default", Name: name}
	return fsm.Applied{Results: []fsm.Result{{
		Number: 1, Version: hawser.Version{Agent: id, Number: 1, StoredSize: bytes},
		Events: []hawser.Event{{Kind: hawser.EventVersionSaved, Name: id, Number: 1}},
	}}}
}

// rates returns the values of the named metric, keyed by agent.
func rates(t *testing.T, b *HotAgents, name string) map[string]float64 {
	t.Helper()
	registry := prometheus.NewRegistry()
	registry.MustRegister(b)
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	found := map[string]float64{}
	for _, f := range families {
		for _, m := range f.GetMetric() {
			if f.GetName() == name {
				found[m.GetLabel()[0].GetValue()] = m.GetGauge().GetValue()
			}
		}
	}
	return found
}

// Among 20,000 agents that save once, the metrics name the ten that save often and the one that
// saves the most bytes, with their rates. Two minutes after the last save they name no agent.
func TestHotAgents_NamesTheBusiest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := NewHotAgents()
		for i := range 20_000 {
			b.OnApplied([]fsm.Applied{savedBy(fmt.Sprint("once-", i), 1)})
			if i%10 == 0 {
				b.OnApplied([]fsm.Applied{savedBy(fmt.Sprint("often-", i/10%10), 2)})
			}
			if i%1000 == 0 {
				b.OnApplied([]fsm.Applied{savedBy("much", 1<<20)})
			}
			if len(b.windows[0]) > 2*hotAgentsKept+1 {
				t.Fatalf("%d agents are counted", len(b.windows[0]))
			}
		}
		time.Sleep(50 * time.Second)
		saves := rates(t, b, "hawser_agent_save_rate")
		for i := range 10 {
			if rate := saves[fmt.Sprint("default/often-", i)]; rate != 200.0/50 {
				t.Errorf("often-%d: %v saves a second, want 4; all: %v", i, rate, saves)
			}
		}
		bytes := rates(t, b, "hawser_agent_stored_bytes_rate")
		if rate := bytes["default/much"]; len(bytes) != hotAgentsShown || rate != 20*(1<<20)/50.0 {
			t.Errorf("much: %v bytes a second of %v", rate, bytes)
		}

		time.Sleep(50 * time.Second) // advance into the next counting window
		if rate := rates(t, b, "hawser_agent_save_rate")["default/often-1"]; rate != 2 {
			t.Errorf("after 100 s: %v saves a second, want 2", rate)
		}
		time.Sleep(2 * hotAgentsWindow)
		if saves := rates(t, b, "hawser_agent_save_rate"); len(saves) != 0 {
			t.Errorf("after all is quiet: %v", saves)
		}
	})
}

// Claim: if all agents are equally active, the metrics still name some of them.
func TestHotAgents_AllEqual(t *testing.T) {
	b := NewHotAgents()
	for i := range 2*hotAgentsKept + 1 {
		b.addLocked(hawser.AgentID{Namespace: "default", Name: fmt.Sprint(i)}, activity{1, 1})
	}
	if n := len(b.windows[0]); n < hotAgentsShown || n > hotAgentsKept {
		t.Errorf("%d agents are left", n)
	}
}

// The metrics of the busiest agents appear in the reference with their help texts.
func TestHotAgents_MetricsAreDocumented(t *testing.T) {
	guide, err := os.ReadFile("../../docs/reference/metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range hotAgentMetrics {
		if row := "| `" + m.name + "{agent}` | " + m.help + " |"; !strings.Contains(string(guide), row) {
			t.Errorf("docs/reference/metrics.md lacks the row %s", row)
		}
	}
}
