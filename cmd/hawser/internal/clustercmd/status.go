// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package clustercmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
)

// StatusCommand returns the "hawser cluster status" command.
func StatusCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "status", Usage: "show the cluster's status, as seen by one node",
		Description: `This command works even if the cluster has no leader. To query a specific node,
give only its address in --endpoints. Notes about planned or blocked membership changes
come from the leader.

Examples:
   hawser cluster status
   hawser cluster status -o json
   hawser cluster status --endpoints 127.0.0.1:7420 --wait 1m`,
		Flags: []cli.Flag{&cli.DurationFlag{Name: cmdutil.FlagWait, Usage: "wait up to `DURATION` for a node to become ready", DefaultText: "do not wait"}},
		Action: func(c *cli.Context) error {
			if c.Duration(cmdutil.FlagWait) > 0 {
				s, err := waitReady(c)
				if err != nil {
					return cmdutil.Explain(err, cmdutil.Endpoints(c))
				}
				return showStatus(c.Context, env, c, s)
			}
			return cmdutil.WithClient(c, func(ctx context.Context, conn *client.Client) error {
				s, err := conn.Cluster().Status(ctx)
				if err != nil {
					return err
				}
				return showStatus(ctx, env, c, s)
			})
		},
	}
}

func showStatus(ctx context.Context, env *cmdutil.Env, c *cli.Context, s client.Status) error {
	s.Notes = append(s.Notes, leaderNotes(ctx, c, s)...)
	advice, err := hiddenStatusAdvice(ctx, c, s)
	if err != nil {
		s.Notes = append(s.Notes, "the agent count and node conditions may be hidden; cannot check this identity's permissions: "+err.Error())
	}
	if advice != "" {
		s.Notes = append(s.Notes, "the agent count and node conditions are hidden: "+advice)
	}
	slices.SortFunc(s.Members, func(a, b client.Member) int { return strings.Compare(a.ID, b.ID) })
	if cmdutil.WantsJSON(c) {
		return env.WriteJSON(cmdutil.NewStatusView(s))
	}
	return PrintStatus(env, s, advice != "")
}

// hiddenStatusAdvice returns advice on the role that the caller needs to see the complete status,
// or "" if nothing is hidden. A node hides the agent count from callers without that role, so a
// non-zero count shows that s is complete.
func hiddenStatusAdvice(ctx context.Context, c *cli.Context, s client.Status) (string, error) {
	if s.Agents > 0 || s.Leader == "" {
		return "", nil
	}
	conn, err := cmdutil.Dial(c, cmdutil.Endpoints(c))
	if err != nil {
		return "", err
	}
	defer func() { _ = conn.Close() }()
	ctx, cancel := context.WithTimeout(ctx, cmdutil.LeaderTimeout)
	defer cancel()
	return cmdutil.CheckClusterRead(ctx, conn)
}

// waitReady waits until a node is ready, and returns its status. It contacts only the nodes in
// --endpoints.
func waitReady(c *cli.Context) (client.Status, error) {
	conn, err := cmdutil.Dial(c, cmdutil.Endpoints(c), func(cfg *client.Config) { cfg.OnlyEndpoints = true })
	if err != nil {
		return client.Status{}, err
	}
	defer func() { _ = conn.Close() }()
	ctx, cancel := context.WithTimeout(c.Context, c.Duration(cmdutil.FlagWait))
	defer cancel()
	for {
		if err := conn.Ready(ctx); err != nil {
			return client.Status{}, err
		}
		if s, err := conn.Cluster().Status(ctx); err != nil || s.Ready { // Status may reach a different node than Ready did
			return s, err
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// leaderNotes fetches the leader's notes if s came from another node, because only the leader
// evaluates members. It omits notes that s already has.
func leaderNotes(ctx context.Context, c *cli.Context, s client.Status) []string {
	if s.LeaderAddress == "" || s.Leader == s.Self.ID {
		return nil
	}
	conn, err := cmdutil.Dial(c, []string{s.LeaderAddress})
	if err != nil {
		return []string{"cannot fetch the leader's notes: " + err.Error()}
	}
	defer func() { _ = conn.Close() }()
	ctx, cancel := context.WithTimeout(ctx, cmdutil.LeaderTimeout)
	defer cancel()
	leader, err := conn.Cluster().Status(ctx)
	if err != nil {
		return []string{"cannot fetch the leader's notes: " + err.Error()}
	}
	return slices.DeleteFunc(leader.Notes, func(n string) bool {
		return slices.ContainsFunc(s.Notes, func(known string) bool { return withoutNumbers(known) == withoutNumbers(n) })
	})
}

// withoutNumbers removes the numbers from a status note, so that notes from two calls can be
// compared. Digits inside a node ID are kept.
func withoutNumbers(note string) string {
	return strings.Join(slices.DeleteFunc(strings.Fields(note), func(word string) bool {
		return word[0] >= '0' && word[0] <= '9'
	}), " ")
}

// PrintStatus prints a status as text. If isPartial is true, the number of agents is shown as hidden.
func PrintStatus(env *cmdutil.Env, s client.Status, isPartial bool) error {
	agents := cmdutil.FormatUint(s.Agents)
	if isPartial {
		agents = "hidden"
	}
	ready := "yes"
	if !s.Ready {
		ready = "no: " + s.Reason
	}
	err := cmdutil.WriteFields(env.Stdout, "node", s.Self.ID, "ready", ready, "leader", cmp.Or(s.Leader, "none known"), "cluster", s.ClusterID,
		"generation", cmdutil.FormatNonZero(uint64(s.Generation)), "revision", cmdutil.FormatUint(uint64(s.Revision)), "term", cmdutil.FormatUint(s.Term),
		"commit index", cmdutil.FormatUint(s.CommitIndex), "applied index", cmdutil.FormatUint(s.AppliedIndex),
		"agents", agents, "cluster time", cmdutil.FormatTimestamp(s.MachineTime), "started at", cmdutil.FormatTimestamp(s.StartedAt))
	if err != nil {
		return err
	}
	cmdutil.Notef(env.Stdout, "\n")
	if err := printMembers(env, s.Members, s.CommitIndex); err != nil {
		return err
	}
	notes := s.Notes
	if !s.RetentionPausedUntil.IsZero() {
		notes = append(slices.Clip(notes), cmdutil.RetentionPauseText(s.RetentionPausedUntil))
	}
	for _, note := range notes {
		if _, err := fmt.Fprintf(env.Stdout, "note: %s\n", cmdutil.Escape(note)); err != nil {
			return err
		}
	}
	return nil
}
