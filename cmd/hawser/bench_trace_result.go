// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/loadgen"
)

// compactBudget limits the compaction of one node.
const compactBudget = 5 * time.Minute

// disks compacts the store of each node in turn, and returns the maximum of each figure. It does
// not sum them, because every node stores all data.
func (t *traceBench) disks(c *cli.Context) (client.Disk, error) {
	status, err := t.conn.Cluster().Status(c.Context)
	if err != nil {
		return client.Disk{}, err
	}
	var most client.Disk
	for _, m := range status.Members {
		disk, err := compactNode(c, m.ClientAddress)
		if err != nil {
			return most, fmt.Errorf("what %s has on disk: %w", m.Name, err)
		}
		most.Engine = max(most.Engine, disk.Engine)
		most.Log = max(most.Log, disk.Log)
		most.LogAppended = max(most.LogAppended, disk.LogAppended)
	}
	return most, nil
}

func compactNode(c *cli.Context, address string) (client.Disk, error) {
	cfg, err := clientConfig(c, []string{address})
	if err != nil {
		return client.Disk{}, err
	}
	cfg.RequestTimeout = compactBudget
	conn, err := client.Dial(cfg)
	if err != nil {
		return client.Disk{}, err
	}
	defer func() { _ = conn.Close() }()
	return conn.Cluster().Compact(c.Context)
}

// traceResult is the JSON result of "bench trace". Keys are stable: add, never rename.
type traceResult struct {
	Agents    int     `json:"agents"`
	Histories int     `json:"histories"`
	Saves     uint64  `json:"saves"`
	DurationS float64 `json:"duration_s"`
	SavesS    float64 `json:"saves_s"`
	loadgen.Times
	// ContentBytes is the total size of the saved states, and SentBytes the bytes that the client
	// sent for them. EngineBytes is the growth of one node's store after compaction, and LogBytes
	// the bytes appended to its log.
	ContentBytes     int64   `json:"content_bytes"`
	SentBytes        int64   `json:"sent_bytes"`
	EngineBytes      int64   `json:"engine_bytes"`
	LogBytes         int64   `json:"log_bytes"`
	ContentPerSent   float64 `json:"content_per_sent"`
	ContentPerEngine float64 `json:"content_per_engine"`
}

func (t *traceBench) summarise(agents int, took time.Duration, sent int64, before, after client.Disk) traceResult {
	r := traceResult{
		Agents: agents, Histories: len(t.histories), Saves: t.saves.Count(), DurationS: loadgen.Round(took.Seconds()),
		SavesS: loadgen.PerSecond(t.saves.Count(), took), Times: t.saves.Times(),
		ContentBytes: t.contentBytes.Load(), SentBytes: sent,
		EngineBytes: after.Engine - before.Engine, LogBytes: after.LogAppended - before.LogAppended,
	}
	if r.SentBytes > 0 {
		r.ContentPerSent = loadgen.Round(float64(r.ContentBytes) / float64(r.SentBytes))
	}
	if r.EngineBytes > 0 {
		r.ContentPerEngine = loadgen.Round(float64(r.ContentBytes) / float64(r.EngineBytes))
	}
	return r
}

func (p *program) printTrace(asJSON bool, r traceResult) error {
	if asJSON {
		return p.writeJSON(r)
	}
	share := func(n int64, ratio float64) string {
		return fmt.Sprintf("%.2f MB (1/%.0f of the content)", float64(n)/1e6, ratio)
	}
	return fields(p.stdout, "agents", fmt.Sprint(r.Agents), "histories", fmt.Sprint(r.Histories), "saves", fmt.Sprint(r.Saves),
		"duration", fmt.Sprintf("%.1f s", r.DurationS), "per second", fmt.Sprintf("%.0f", r.SavesS),
		"p50", millisText(r.P50), "p99", millisText(r.P99), "max", millisText(r.Max),
		"content", fmt.Sprintf("%.1f MB", float64(r.ContentBytes)/1e6),
		"sent", share(r.SentBytes, r.ContentPerSent), "engine", share(r.EngineBytes, r.ContentPerEngine),
		"log", fmt.Sprintf("%.1f MB", float64(r.LogBytes)/1e6))
}
