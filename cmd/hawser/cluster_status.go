// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
)

func (p *program) clusterStatus() *cli.Command {
	return &cli.Command{
		Name: "status", Usage: "show what one of the nodes knows of the cluster",
		Description: `A node answers without a leader too, so this works when nothing else does. Give
one address with --endpoints to ask that node. The notes on planned or blocked changes of
members come from the leader.

Examples:
   hawser cluster status
   hawser cluster status -o json
   hawser cluster status --endpoints 127.0.0.1:7420 --wait 1m`,
		Flags: []cli.Flag{&cli.DurationFlag{Name: flagWait, Usage: "first wait until a node is ready, for up to this `DURATION`", DefaultText: "it is not waited for"}},
		Action: func(c *cli.Context) error {
			if c.Duration(flagWait) > 0 {
				s, err := waitReady(c)
				if err != nil {
					return explain(err, endpoints(c))
				}
				return p.showStatus(c.Context, c, s)
			}
			return withClient(c, func(ctx context.Context, conn *client.Client) error {
				s, err := conn.Cluster().Status(ctx)
				if err != nil {
					return err
				}
				return p.showStatus(ctx, c, s)
			})
		},
	}
}

func (p *program) showStatus(ctx context.Context, c *cli.Context, s client.Status) error {
	s.Notes = append(s.Notes, leaderNotes(ctx, c, s)...)
	lack, err := hiddenIn(ctx, c, s)
	if err != nil {
		s.Notes = append(s.Notes, "the number of agents and the conditions of nodes may be hidden; the check of this identity's rights failed: "+err.Error())
	}
	if lack != "" {
		s.Notes = append(s.Notes, "without the number of agents and the conditions of nodes: "+lack)
	}
	slices.SortFunc(s.Members, func(a, b client.Member) int { return strings.Compare(a.ID, b.ID) })
	if wantsJSON(c) {
		return p.writeJSON(viewStatus(s))
	}
	return p.printStatus(s, lack != "")
}

// hiddenIn returns advice on the role that the caller needs to see the complete status, or "" if
// nothing is hidden. Only a status without agents can be incomplete.
func hiddenIn(ctx context.Context, c *cli.Context, s client.Status) (string, error) {
	if s.Agents > 0 || s.Leader == "" {
		return "", nil
	}
	conn, err := dial(c, endpoints(c))
	if err != nil {
		return "", err
	}
	defer func() { _ = conn.Close() }()
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	return missingRights(ctx, conn)
}

// missingRights is like [ClusterReadAdvice], but returns an error if the check fails.
func missingRights(ctx context.Context, conn *client.Client) (string, error) {
	may, err := conn.Access().Explain(ctx, "", "impact", "")
	switch {
	case err == nil && (!may.Enforced || may.Allowed), errors.Is(err, hawser.ErrUnimplemented): // 0.0.1 has no access control
		return "", nil
	case err != nil && !errors.Is(err, hawser.ErrUnauthenticated):
		return "", err
	}
	return cmp.Or(lacksWhole(ctx, conn), "it takes the role read for the whole cluster"), nil
}

// waitReady waits until a node is ready, and returns its status. It contacts only the nodes in
// --endpoints.
func waitReady(c *cli.Context) (client.Status, error) {
	conn, err := dial(c, endpoints(c), func(cfg *client.Config) { cfg.OnlyEndpoints = true })
	if err != nil {
		return client.Status{}, err
	}
	defer func() { _ = conn.Close() }()
	ctx, cancel := context.WithTimeout(c.Context, c.Duration(flagWait))
	defer cancel()
	for {
		if err := conn.Ready(ctx); err != nil {
			return client.Status{}, err
		}
		if s, err := conn.Cluster().Status(ctx); err != nil || s.Ready { // another node may have answered
			return s, err
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// leaderTimeout limits optional calls to the leader, whose results only add detail to the output.
const leaderTimeout = 2 * time.Second

// leaderNotes fetches the leader's notes if s came from another node, because only the leader
// evaluates members. It omits notes that s already has.
func leaderNotes(ctx context.Context, c *cli.Context, s client.Status) []string {
	if s.LeaderAddress == "" || s.Leader == s.Self.ID {
		return nil
	}
	conn, err := dial(c, []string{s.LeaderAddress})
	if err != nil {
		return []string{"the leader's own notes are missing: " + err.Error()}
	}
	defer func() { _ = conn.Close() }()
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	leader, err := conn.Cluster().Status(ctx)
	if err != nil {
		return []string{"the leader's own notes are missing: " + err.Error()}
	}
	return slices.DeleteFunc(leader.Notes, func(n string) bool {
		return slices.ContainsFunc(s.Notes, func(known string) bool { return wordsOf(known) == wordsOf(n) })
	})
}

// wordsOf removes the numbers from a note, because they change between two calls. Digits inside a
// node ID are kept.
func wordsOf(note string) string {
	return strings.Join(slices.DeleteFunc(strings.Fields(note), func(word string) bool {
		return word[0] >= '0' && word[0] <= '9'
	}), " ")
}

func (p *program) printStatus(s client.Status, isPartial bool) error {
	agents := number(s.Agents)
	if isPartial {
		agents = "hidden"
	}
	ready := "yes"
	if !s.Ready {
		ready = "no: " + s.Reason
	}
	err := fields(p.stdout, "node", s.Self.ID, "ready", ready, "leader", cmp.Or(s.Leader, "none known"), "cluster", s.ClusterID,
		"generation", optional(uint64(s.Generation)), "revision", number(uint64(s.Revision)), "term", number(s.Term),
		"commit index", number(s.CommitIndex), "applied index", number(s.AppliedIndex),
		"agents", agents, "cluster time", timestamp(s.MachineTime), "started at", timestamp(s.StartedAt))
	if err != nil {
		return err
	}
	say(p.stdout, "\n")
	if err := p.printMembers(s.Members, s.CommitIndex); err != nil {
		return err
	}
	for _, note := range s.Notes {
		if _, err := fmt.Fprintf(p.stdout, "note: %s\n", escape(note)); err != nil {
			return err
		}
	}
	return nil
}
