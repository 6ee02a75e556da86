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

// hiddenIn says what the caller would need to see all of a status, "" if that is all. Only a status without
// agents may lack something.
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

// missingRights is like lacksWhole, but returns an error if the rights could not be checked.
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

// waitReady returns what a node says once it is ready. It asks none that --endpoints does not name.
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

// leaderTimeout bounds the question to the leader, without which the answer of
// the node that was asked is good too.
const leaderTimeout = 2 * time.Second

// leaderNotes returns the notes of the leader where another node has answered:
// only the leader judges members.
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

// wordsOf returns a note without its numbers, which change between two
// questions. Those of a node's id stay.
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
