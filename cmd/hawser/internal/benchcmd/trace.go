// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package benchcmd

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/urfave/cli/v2"
	"google.golang.org/grpc"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/benchload"
	"github.com/hawserdb/hawser/internal/loadgen"
)

const (
	// maxTraceAgents is the maximum number of agents in one run.
	maxTraceAgents    = 1024
	maxTraceHistories = 16
	traceSteps        = 60
)

// TraceCommand returns the "hawser bench trace" command.
func TraceCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "trace", Usage: "measure the cost of saving complete agent histories",
		Description: `All agents run concurrently. Each saves a complete history step by step, and then restores
its head. The histories are synthetic, or come from a directory that contains the files
0001.json, 0002.json, ... or subdirectories of such files. The agents share the histories.
The command reports the bytes sent and the disk space used, so run it on an otherwise idle
cluster. For comparison, --keyframes sends only whole states.

Examples:
   hawser bench trace --agents 4 --steps 20
   hawser bench trace --agents 4 --steps 20 --keyframes -o json`,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "dir", Usage: "save the histories in `DIR` instead of synthetic ones"},
			&cli.IntFlag{Name: "agents", Value: 16, Usage: "run `N` agents concurrently"},
			&cli.IntFlag{Name: "steps", Usage: "save at most `N` versions of each history", DefaultText: "all files, or 60 synthetic versions"},
			&cli.Uint64Flag{Name: "seed", Value: 1, Usage: "generate the synthetic histories from `SEED`"},
			&cli.BoolFlag{Name: "keyframes", Usage: "send whole states, never deltas"},
		},
		Action: func(c *cli.Context) error { return runBenchTrace(env, c) },
	}
}

func runBenchTrace(env *cmdutil.Env, c *cli.Context) error {
	agents, steps := c.Int("agents"), c.Int("steps")
	if agents < 1 || agents > maxTraceAgents {
		return cmdutil.UsageErrorf("--agents %d: must be between 1 and %d", agents, maxTraceAgents)
	}
	if steps < 0 {
		return cmdutil.UsageErrorf("--steps %d: must not be negative", steps)
	}
	histories, err := traceHistories(c.String("dir"), min(agents, maxTraceHistories), steps, c.Uint64("seed"))
	if err != nil {
		return err
	}
	t := &traceBench{histories: histories}
	return withBench(c, 1, func(cfg *client.Config) {
		if c.Bool("keyframes") {
			cfg.MaxCachedBytes = -1
		}
		cfg.DialOptions = []grpc.DialOption{grpc.WithContextDialer(t.connect)}
	}, func(conns []*client.Client) error {
		t.conn = conns[0]
		result, err := t.run(c, agents)
		if err != nil {
			return err
		}
		return printTrace(env, cmdutil.WantsJSON(c), result)
	})
}

// traceHistories loads or generates all histories in advance, so that this work does not affect the
// measurement.
func traceHistories(dir string, n, steps int, seed uint64) ([][][]byte, error) {
	if dir == "" {
		histories := make([][][]byte, n)
		if steps == 0 {
			steps = traceSteps
		}
		for i := range histories {
			histories[i] = slices.Collect(loadgen.GenerateTrace(seed+uint64(i), steps))
		}
		return histories, nil
	}
	folders, err := historyFolders(dir)
	if err != nil {
		return nil, err
	}
	histories := make([][][]byte, 0, len(folders))
	for _, folder := range folders {
		var states [][]byte
		for state, err := range loadgen.LoadTrace(folder) {
			if err != nil {
				return nil, err
			}
			if states = append(states, state); len(states) == steps {
				break
			}
		}
		histories = append(histories, states)
	}
	return histories, nil
}

// historyFolders returns the subdirectories of dir, or dir itself if it has none.
func historyFolders(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("--dir: %w", err)
	}
	var folders []string
	for _, e := range entries {
		if e.IsDir() {
			folders = append(folders, filepath.Join(dir, e.Name()))
		}
	}
	if len(folders) == 0 {
		return []string{dir}, nil
	}
	return folders, nil
}

// traceBench holds the state of one run of "bench trace".
type traceBench struct {
	histories [][][]byte
	conn      *client.Client
	sent      atomic.Int64 // bytes written to connections

	saves        loadgen.Tally
	contentBytes atomic.Int64
}

// connect opens a connection that counts the bytes sent.
func (t *traceBench) connect(ctx context.Context, address string) (net.Conn, error) {
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	return &countedConn{Conn: conn, sent: &t.sent}, nil
}

// countedConn counts the bytes written to a connection.
type countedConn struct {
	net.Conn
	sent *atomic.Int64
}

// Write implements net.Conn.
func (c *countedConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	c.sent.Add(int64(n))
	return n, err
}

func (t *traceBench) run(c *cli.Context, agents int) (traceResult, error) {
	before, err := t.disks(c)
	if err != nil {
		return traceResult{}, err
	}
	_, names := benchload.Names(agents)
	begin, sentBefore := time.Now(), t.sent.Load()
	err = loadgen.Each(c.Context, agents, agents, func(i int) error {
		return t.agent(c.Context, t.conn.Agent(names[i]), t.histories[i%len(t.histories)])
	})
	if err != nil {
		return traceResult{}, err
	}
	took, sent := time.Since(begin), t.sent.Load()-sentBefore
	after, err := t.disks(c)
	if err != nil {
		return traceResult{}, err
	}
	return t.summarise(agents, took, sent, before, after), nil
}

// agent saves a history step by step, then restores the head with a new handle and compares it.
func (t *traceBench) agent(ctx context.Context, a *client.Agent, history [][]byte) error {
	for i, state := range history {
		previous := a.Head()
		start := time.Now()
		v, err := a.Save(ctx, state, client.ContentType("application/json"))
		if err != nil {
			return fmt.Errorf("step %d: %w", i+1, err)
		}
		t.saves.Note(start, nil)
		if i > 0 && v.Number != previous+1 {
			return fmt.Errorf("step %d of %s was saved as version %d, after version %d", i+1, a.ID(), v.Number, previous)
		}
		t.contentBytes.Add(int64(len(state)))
	}
	restored, err := t.conn.Agent(a.ID().Name).Restore(ctx)
	if err != nil {
		return err
	}
	return cmdutil.CompareState(history[len(history)-1], restored.State, restored.Version)
}

// compactTimeout limits the compaction of one node.
const compactTimeout = 5 * time.Minute

// disks compacts the store of each node in turn, and returns the largest disk usage of any node.
// Every node stores all data, so a sum would count the data several times.
func (t *traceBench) disks(c *cli.Context) (client.Disk, error) {
	status, err := t.conn.Cluster().Status(c.Context)
	if err != nil {
		return client.Disk{}, err
	}
	var largest client.Disk
	for _, m := range status.Members {
		disk, err := compactNode(c, m.ClientAddress)
		if err != nil {
			return largest, fmt.Errorf("read the disk usage of %s: %w", m.Name, err)
		}
		largest.Engine = max(largest.Engine, disk.Engine)
		largest.Log = max(largest.Log, disk.Log)
		largest.LogAppended = max(largest.LogAppended, disk.LogAppended)
	}
	return largest, nil
}

func compactNode(c *cli.Context, address string) (client.Disk, error) {
	cfg, err := cmdutil.ClientConfig(c, []string{address})
	if err != nil {
		return client.Disk{}, err
	}
	cfg.RequestTimeout = compactTimeout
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
	// ContentBytes is the total size of the saved states. SentBytes is the number of bytes that the
	// client sent for them. EngineBytes is the growth of one node's store after compaction.
	// LogBytes is the number of bytes appended to that node's log.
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

func printTrace(env *cmdutil.Env, asJSON bool, r traceResult) error {
	if asJSON {
		return env.WriteJSON(r)
	}
	share := func(n int64, ratio float64) string {
		return fmt.Sprintf("%.2f MB (1/%.0f of the content)", float64(n)/1e6, ratio)
	}
	return cmdutil.WriteFields(env.Stdout, "agents", fmt.Sprint(r.Agents), "histories", fmt.Sprint(r.Histories), "saves", fmt.Sprint(r.Saves),
		"duration", fmt.Sprintf("%.1f s", r.DurationS), "per second", fmt.Sprintf("%.0f", r.SavesS),
		"p50", millisText(r.P50), "p99", millisText(r.P99), "max", millisText(r.Max),
		"content", fmt.Sprintf("%.1f MB", float64(r.ContentBytes)/1e6),
		"sent", share(r.SentBytes, r.ContentPerSent), "engine", share(r.EngineBytes, r.ContentPerEngine),
		"log", fmt.Sprintf("%.1f MB", float64(r.LogBytes)/1e6))
}
