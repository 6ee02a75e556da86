// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
)

const (
	// hotAgentsShown is the number of agents that each metric names.
	hotAgentsShown = 10
	// hotAgentsKept is the maximum number of agents that evictLeastActive keeps. A window holds at
	// most twice as many.
	hotAgentsKept = 1000
	// hotAgentsWindow is the length of one counting window.
	hotAgentsWindow = time.Minute
	// AgentLabel is the metric label that holds an agent's name.
	AgentLabel = "agent"
)

// activity counts the writes of one agent.
type activity struct {
	saves float64
	bytes float64 // the stored size of the versions that the agent has saved
}

// HotAgents counts each agent's saves and stored bytes in windows of one minute. If there are too
// many agents, it drops those that write the least. Its metrics cover the current and the previous
// window. It is safe for concurrent use.
type HotAgents struct {
	mu        sync.Mutex
	windows   [2]map[hawser.AgentID]activity
	prevStart time.Time // start of the previous window
	start     time.Time // start of the current window
}

// NewHotAgents returns an empty tracker whose first window starts now.
func NewHotAgents() *HotAgents {
	now := time.Now()
	return &HotAgents{prevStart: now, start: now, windows: [2]map[hawser.AgentID]activity{{}, {}}}
}

// OnApplied counts the saves in the applied entries.
func (b *HotAgents) OnApplied(applied []fsm.Applied) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.rotateLocked(time.Now())
	for i := range applied {
		for k := range applied[i].Results {
			res := &applied[i].Results[k]
			b.countLocked(res)
			for j := range res.Saves {
				b.countLocked(&res.Saves[j])
			}
		}
	}
}

// countLocked counts versions from the events in res, and bytes from the result of the save.
func (b *HotAgents) countLocked(res *fsm.Result) {
	for i := range res.Events {
		if e := &res.Events[i]; e.Kind == hawser.EventVersionSaved {
			b.addLocked(e.Name, activity{saves: 1})
		}
	}
	if res.Err == nil && !res.Repeated && res.Number != 0 && res.Version.Number == res.Number {
		b.addLocked(res.Version.Agent, activity{bytes: float64(res.Version.StoredSize)})
	}
}

func (b *HotAgents) addLocked(id hawser.AgentID, more activity) {
	counted := b.windows[0]
	sum := counted[id]
	counted[id] = activity{sum.saves + more.saves, sum.bytes + more.bytes}
	if len(counted) > 2*hotAgentsKept {
		evictLeastActive(counted)
	}
}

// evictLeastActive removes all agents from counted except those with the most saves or the most
// bytes. It may keep some additional agents that tie with the last agent kept. It can run several
// times per second and delays saves, so it sorts only the counts, not the agents.
func evictLeastActive(counted map[hawser.AgentID]activity) {
	saves, bytes := make([]float64, 0, len(counted)), make([]float64, 0, len(counted))
	for _, a := range counted {
		saves, bytes = append(saves, a.saves), append(bytes, a.bytes)
	}
	slices.Sort(saves)
	slices.Sort(bytes)
	last, ties := len(counted)-hotAgentsKept/3, hotAgentsKept/3
	maps.DeleteFunc(counted, func(_ hawser.AgentID, a activity) bool {
		if a.saves > saves[last] || a.bytes > bytes[last] {
			return false
		}
		if ties == 0 || a.saves < saves[last] && a.bytes < bytes[last] {
			return true
		}
		ties--
		return false
	})
}

// rotateLocked starts a new window if the current window has ended.
func (b *HotAgents) rotateLocked(now time.Time) {
	switch since := now.Sub(b.start); {
	case since < hotAgentsWindow:
	case since < 2*hotAgentsWindow:
		b.windows = [2]map[hawser.AgentID]activity{{}, b.windows[0]}
		b.prevStart, b.start = b.start, now
	default:
		b.windows = [2]map[hawser.AgentID]activity{{}, {}}
		b.prevStart, b.start = now, now
	}
}

// topAgents returns the n agents for which the given function returns the highest values.
func topAgents(counted map[hawser.AgentID]activity, n int, of func(activity) float64) []hawser.AgentID {
	ids := slices.SortedFunc(maps.Keys(counted), func(a, b hawser.AgentID) int {
		return cmp.Or(cmp.Compare(of(counted[b]), of(counted[a])), cmp.Compare(a.String(), b.String()))
	})
	return ids[:min(n, len(ids))]
}

// hotAgentMetrics lists the metrics of HotAgents. Each metric reports only the agents that have the
// highest values for it.
var hotAgentMetrics = []struct {
	name, help string
	of         func(activity) float64
}{
	{"hawser_agent_save_rate", "Versions saved per second over the last one to two minutes, for the ten agents that save most often. Reported by the leader.", func(w activity) float64 { return w.saves }},
	{"hawser_agent_stored_bytes_rate", "Bytes per second added to the store, for the ten agents that add the most. Reported by the leader.", func(w activity) float64 { return w.bytes }},
}

func hotAgentDesc(name, help string) *prometheus.Desc {
	return prometheus.NewDesc(name, help, []string{AgentLabel}, nil)
}

// Describe implements prometheus.Collector.
func (*HotAgents) Describe(descs chan<- *prometheus.Desc) {
	for _, m := range hotAgentMetrics {
		descs <- hotAgentDesc(m.name, m.help)
	}
}

// Collect implements prometheus.Collector.
func (b *HotAgents) Collect(metrics chan<- prometheus.Metric) {
	counted, seconds := b.totals()
	for _, m := range hotAgentMetrics {
		for _, id := range topAgents(counted, hotAgentsShown, m.of) {
			metrics <- prometheus.MustNewConstMetric(hotAgentDesc(m.name, m.help), prometheus.GaugeValue, m.of(counted[id])/seconds, id.String())
		}
	}
}

// totals returns each agent's activity over both windows, and the seconds that the windows cover.
func (b *HotAgents) totals() (all map[hawser.AgentID]activity, seconds float64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := time.Now()
	b.rotateLocked(now)
	all = maps.Clone(b.windows[0])
	for id, w := range b.windows[1] {
		sum := all[id]
		all[id] = activity{sum.saves + w.saves, sum.bytes + w.bytes}
	}
	return all, max(now.Sub(b.prevStart), time.Second).Seconds()
}
