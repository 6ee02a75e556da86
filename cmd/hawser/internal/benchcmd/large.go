// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package benchcmd

import (
	"context"
	"crypto/rand"
	"fmt"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/benchload"
	"github.com/hawserdb/hawser/internal/loadgen"
)

// LargeCommand returns the "hawser bench large" command.
func LargeCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "large", Usage: "measure saves of a large state, and their effect on small saves",
		Description: `Clients continuously save small states. They first run alone, and then for the same
duration alongside a client that continuously saves large states. The large states are
random, so they cannot be compressed.

Example:
   hawser bench large --large-size 33554432 --clients 4 --duration 2s -o json`,
		Flags: append(benchFlags(),
			&cli.IntFlag{Name: "large-size", Value: 100 << 20, Usage: "size of each large state in `BYTES`"}),
		Action: func(c *cli.Context) error { return runBenchLarge(env, c) },
	}
}

// LargeResult is the JSON result of "bench large". Keys are stable: add, never rename.
type LargeResult struct {
	LargeSize  int     `json:"large_size"`
	LargeSaves int     `json:"large_saves"`
	LargeMiBS  float64 `json:"large_mib_s"`
	Clients    int     `json:"clients"`
	Size       int     `json:"size"`
	AloneOpsS  float64 `json:"alone_ops_s"`
	AloneP50   float64 `json:"alone_p50_ms"`
	AloneP99   float64 `json:"alone_p99_ms"`
	BesideOpsS float64 `json:"beside_ops_s"`
	BesideP50  float64 `json:"beside_p50_ms"`
	BesideP99  float64 `json:"beside_p99_ms"`
	P99Ratio   float64 `json:"p99_ratio"`
	Elections  uint64  `json:"elections"`
	Errors     uint64  `json:"errors"`
}

func runBenchLarge(env *cmdutil.Env, c *cli.Context) error {
	size := c.Int("large-size")
	if size < 1 || size > hawser.MaxStateSize {
		return cmdutil.UsageErrorf("--large-size %d: must be between 1 and %d", size, hawser.MaxStateSize)
	}
	return withPlan(c, func(plan Plan, conns []*client.Client) error {
		r, err := measureLarge(c.Context, plan, conns, size)
		if err != nil {
			return err
		}
		return printLarge(env, cmdutil.WantsJSON(c), r)
	})
}

// measureLarge measures small saves alone, and then concurrently with saves of large states.
func measureLarge(ctx context.Context, plan Plan, conns []*client.Client, size int) (r LargeResult, err error) {
	conn, state := conns[0], make([]byte, size)
	_, _ = rand.Read(state) // rand.Read never fails
	before, err := conn.Cluster().Status(ctx)
	if err != nil {
		return r, err
	}
	alone := plan.measure(ctx, plan.workers(conns).Save)
	saved := 0
	prefix, _ := benchload.Names(0)
	beside := plan.measureDuring(ctx, plan.workers(conns).Save, func() {
		for begin := time.Now(); err == nil && (saved == 0 || time.Since(begin) < plan.duration); saved++ {
			_, _ = rand.Read(state[:min(size, 4096)])
			_, err = conn.Agent(fmt.Sprintf("%s/large-%d", prefix, saved)).Save(ctx, state)
		}
	})
	if err != nil {
		return r, err
	}
	after, err := conn.Cluster().Status(ctx)
	if err != nil {
		return r, err
	}
	r = LargeResult{
		LargeSize: size, LargeSaves: saved, LargeMiBS: loadgen.Round(float64(saved*size) / (1 << 20) / max(beside.DurationS, 0.001)),
		Clients: plan.Clients, Size: plan.Size,
		AloneOpsS: alone.OpsS, AloneP50: alone.P50, AloneP99: alone.P99,
		BesideOpsS: beside.OpsS, BesideP50: beside.P50, BesideP99: beside.P99,
		Elections: after.Term - before.Term, Errors: alone.Errors + beside.Errors,
	}
	if r.AloneP99 > 0 {
		r.P99Ratio = loadgen.Round(r.BesideP99 / r.AloneP99)
	}
	return r, nil
}

func printLarge(env *cmdutil.Env, asJSON bool, r LargeResult) error {
	if asJSON {
		return env.WriteJSON(r)
	}
	return cmdutil.WriteFields(env.Stdout, "large saves", fmt.Sprint(r.LargeSaves), "large size", fmt.Sprint(r.LargeSize),
		"large rate", fmt.Sprintf("%.1f MiB/s", r.LargeMiBS),
		"small alone", fmt.Sprintf("%.0f/s, p50 %s, p99 %s", r.AloneOpsS, millisText(r.AloneP50), millisText(r.AloneP99)),
		"small beside", fmt.Sprintf("%.0f/s, p50 %s, p99 %s", r.BesideOpsS, millisText(r.BesideP50), millisText(r.BesideP99)),
		"p99 ratio", fmt.Sprintf("%.2f", r.P99Ratio), "elections", fmt.Sprint(r.Elections), "errors", fmt.Sprint(r.Errors))
}
