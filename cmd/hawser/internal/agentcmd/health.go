// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agentcmd

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/jsonview"
)

const flagResults = "results"

// HealthCommand returns the "hawser agent health" command.
func HealthCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "health", Usage: "show the health of instances that own agents or wait for them", ArgsUsage: "[PREFIX]",
		Description: `Shows the instances that report their health, as the client's runtime does. The
leader evaluates the reports, so every state is unknown just after a leader election. TREND
shows the share of good results and the number of results. The figure in parentheses is the
lower bound of that share, at 95% confidence.

If no instance reports, the command lists the last errors of the first 1,000 agents.

PREFIX matches whole name segments: "crew" shows crew and crew/a, not crewman.

Examples:
   hawser agent health
   hawser agent health crew -o json
   hawser agent health researcher-7 --results`,
		Flags: []cli.Flag{&cli.BoolFlag{Name: flagResults, Usage: "show the newest results of each instance of the agent named PREFIX"}},
		Action: cmdutil.OnlineStreaming(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			if c.Bool(flagResults) && c.Args().First() == "" {
				return cmdutil.UsageErrorf("--%s needs the name of an agent", flagResults)
			}
			list, err := listHealth(ctx, conn, c.Args().First(), c.Bool(flagResults))
			switch {
			case err != nil:
				return err
			case cmdutil.WantsJSON(c):
				return env.WriteJSON(jsonview.All(list, cmdutil.NewHealthView))
			case len(list) == 0:
				return explainNoReports(ctx, env, conn, c.Args().First())
			case c.Bool(flagResults):
				return printResults(env, list)
			}
			return printHealth(env, list)
		}),
	}
}

func listHealth(ctx context.Context, conn *client.Client, prefix string, results bool) ([]hawser.InstanceHealth, error) {
	if results {
		return conn.Agent(prefix).Health(ctx)
	}
	return cmdutil.Collect(conn.Health(ctx, prefix))
}

// maxExplained is the number of agents that explainNoReports checks.
const maxExplained = 1000

// explainNoReports lists the agents whose last step has failed. A worker sends no health report between two
// attempts of a served agent.
func explainNoReports(ctx context.Context, env *cmdutil.Env, conn *client.Client, prefix string) error {
	agents, err := cmdutil.Collect(conn.Agents(ctx, prefix, client.Limit(maxExplained)))
	if err != nil {
		return err
	}
	agents = slices.DeleteFunc(agents, func(a hawser.Agent) bool { return a.LastError == nil })
	if len(agents) == 0 {
		cmdutil.Notef(env.Stderr, "hawser: no instance reports its health now; a served agent has a report only while its step runs\n")
		return nil
	}
	cmdutil.Notef(env.Stderr, "hawser: the last step of these agents has failed; a served agent has no health report between its attempts\n")
	t := cmdutil.NewTable("AGENT", "INSTANCE", "FAILED", "ERROR")
	for _, a := range agents {
		t.Add(a.ID.Name, a.LastError.Instance, cmdutil.FormatTime(a.LastError.At), a.LastError.Text)
	}
	return t.Write(env.Stdout)
}

func printHealth(env *cmdutil.Env, list []hawser.InstanceHealth) error {
	t := cmdutil.NewTable("AGENT", "INSTANCE", "ROLE", "STATE", "TREND", "STEPS", "REPORTED", "WHY")
	for _, h := range list {
		t.Add(h.Agent.Name, h.Instance, cmdutil.HealthRole(h), h.State.String(), trendText(h.Trend), cmdutil.FormatUint(h.Report.Steps), cmdutil.FormatDuration(h.Age)+" ago", cmdutil.HealthReasons(h))
	}
	return t.Write(env.Stdout)
}

func trendText(t hawser.HealthTrend) string {
	if t.Sample == 0 {
		return ""
	}
	return fmt.Sprintf("%.2f of %d (%.2f)", t.Share, t.Sample, t.AtLeast)
}

func printResults(env *cmdutil.Env, list []hawser.InstanceHealth) error {
	t := cmdutil.NewTable("INSTANCE", "AGO", "TOOK", "PROBLEM")
	for _, h := range list {
		for _, r := range h.Results {
			t.Add(h.Instance, cmdutil.FormatDuration(r.Age), r.Took.Round(time.Microsecond).String(), r.Problem)
		}
	}
	return t.Write(env.Stdout)
}

// AnomaliesCommand returns the "hawser agent anomalies" command.
func AnomaliesCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "anomalies", Usage: "list anomalies in the behavior of agents", ArgsUsage: "[PREFIX]",
		Description: `Lists anomalous metrics, anomalies that instances report, and anomalies that the cluster
detects in the save rate, state growth, repeated states or calls, and errors. Anomalies are
only hints, and Hawser does not act on them. An agent that is not listed has no anomaly.

Examples:
   hawser agent anomalies
   hawser agent anomalies crew -o json`,
		Action: cmdutil.OnlineStreaming(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			list, err := listAnomalies(ctx, conn, c.Args().First())
			if err != nil {
				return err
			}
			t := cmdutil.NewTable("AGENT", "DETECTOR", "INSTANCE", "SINCE", "WHAT")
			for _, a := range list {
				t.Add(a.Agent, a.Detector, a.Instance, cmdutil.FormatTime(a.Since), a.What)
			}
			return env.ResultTable(c, list, t)
		}),
	}
}

// listAnomalies returns the anomalies that the store detected, followed by the anomalies that
// instances reported.
func listAnomalies(ctx context.Context, conn *client.Client, prefix string) ([]cmdutil.AnomalyView, error) {
	list := []cmdutil.AnomalyView{}
	for f, err := range conn.Findings(ctx, prefix) {
		if err != nil {
			return nil, err
		}
		for _, found := range jsonview.OfAnomalies(f) {
			list = append(list, cmdutil.AnomalyView{Anomaly: found, Since: found.Since})
		}
	}
	for h, err := range conn.Health(ctx, prefix) {
		if err != nil {
			return nil, err
		}
		if r := h.Report; r.Odd > 0 {
			what := strconv.FormatUint(r.Odd, 10) + " of " + strconv.FormatUint(r.Observed, 10) + " metric vectors were recently anomalous"
			if r.LastOdd != "" {
				what += ", most recently: " + r.LastOdd
			}
			list = append(list, cmdutil.AnomalyView{Agent: h.Agent.Name, Detector: hawser.DetectorMetrics, What: what, Instance: h.Instance})
		}
	}
	return list, nil
}
