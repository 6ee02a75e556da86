// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdutil

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/client"
)

// staleCommands lists the commands that a node can serve without a leader.
var staleCommands = []string{
	"state restore", "state versions", "state show", "state diff", "state verify", "state impact",
	"agent list", "agent show", "agent claims", "agent events", "message list", "effect list", "effect show",
	"txn list", "txn show", "cut list", "cut show", "retention show", "snapshot save", "namespace list",
}

// AddStaleFlag adds --stale to the commands that can read without a leader. The argument above is
// the path of their parent command.
func AddStaleFlag(env *Env, commands []*cli.Command, above string) {
	for _, c := range commands {
		name := strings.TrimSpace(above + " " + c.Name)
		AddStaleFlag(env, c.Subcommands, name)
		if !slices.Contains(staleCommands, name) {
			continue
		}
		c.Flags = append(c.Flags, &cli.BoolFlag{Name: FlagStale, Usage: "read from the most up-to-date reachable node, even without a leader; the data may be outdated"})
		action := c.Action
		c.Action = func(c *cli.Context) error {
			if c.Bool(FlagStale) {
				if err := selectStaleNode(env, c); err != nil {
					return err
				}
			}
			return action(c)
		}
	}
}

// staleness describes the source of a stale read.
type staleness struct {
	// Node is the ID of the node that responded.
	Node string `json:"node"`
	// AgeSeconds is how long the responding node has been without a leader, or 0 if it has a
	// leader. Writes from that period are missing.
	AgeSeconds int64 `json:"age_seconds"`
}

// mark adds the key "stale" to the JSON object in text, or to each object if text is a JSON list.
// The argument prefix is the indentation of all lines after the first.
func (s *staleness) mark(text, prefix string) string {
	if s == nil {
		return text
	}
	value, err := json.Marshal(s)
	if err != nil {
		panic(err) // a string and a number always encode
	}
	line := fmt.Sprintf("\n%s  \"stale\": %s", prefix, value)
	end := "\n" + prefix + "}"
	switch {
	case text == "{}":
		return "{" + line + end
	case strings.HasPrefix(text, "["):
		line, end = strings.Replace(line, "\n", "\n  ", 1), "\n"+prefix+"  }"
	}
	return strings.ReplaceAll(text, end, ","+line+end)
}

// nodeStatus is the result of a status call to one address of --endpoints.
type nodeStatus struct {
	address string
	client.Status
	err error
}

// staleGracePeriod limits the wait for the other nodes after the first has responded.
const staleGracePeriod = time.Second

// selectStaleNode sets --endpoints to the most up-to-date node, and prints to stderr how old that
// node's data may be.
func selectStaleNode(env *Env, c *cli.Context) error {
	addresses := Endpoints(c)
	found, err := reachableNodes(c, addresses)
	if err != nil {
		return err
	}
	best := slices.MaxFunc(found, func(a, b nodeStatus) int {
		return slices.Compare([]uint64{a.LastTerm, a.LastIndex, a.AppliedIndex}, []uint64{b.LastTerm, b.LastIndex, b.AppliedIndex})
	})
	for _, s := range found {
		if s.ClusterID != best.ClusterID && s.Generation != 0 && best.Generation != 0 {
			return UsageErrorf("--%s contains nodes of different clusters: %s belongs to %s, and %s to %s; select a cluster with --%s",
				FlagEndpoints, best.address, best.ClusterID, s.address, s.ClusterID, FlagCluster)
		}
	}
	env.stale = &staleness{Node: best.Self.ID, AgeSeconds: int64(best.Leaderless.Round(time.Second) / time.Second)}
	if best.Leader != "" {
		Notef(env.Stderr, "hawser: stale: reading from node %s, which has a leader; the newest writes may be missing\n", best.Self.ID)
		return c.Set(FlagEndpoints, best.address)
	}
	Notef(env.Stderr, "hawser: stale: reading from node %s, which has had no leader for %v; writes since then are missing\n",
		best.Self.ID, best.Leaderless.Round(time.Second))
	if silent := slices.DeleteFunc(addresses, func(a string) bool {
		return slices.ContainsFunc(found, func(s nodeStatus) bool { return s.address == a })
	}); len(silent) > 0 {
		Notef(env.Stderr, "hawser: no response from %s: a node there may have newer writes, unless its disk is lost\n", strings.Join(silent, ", "))
	}
	return c.Set(FlagEndpoints, best.address)
}

// reachableNodes queries each address separately, and returns the responding nodes that belong to a
// cluster.
func reachableNodes(c *cli.Context, addresses []string) ([]nodeStatus, error) {
	ctx, cancel := context.WithTimeout(c.Context, c.Duration(FlagTimeout))
	defer cancel()
	answers := make(chan nodeStatus, len(addresses))
	for _, address := range addresses {
		go func() { answers <- queryNode(ctx, c, address) }()
	}
	var found []nodeStatus
	var errs []error
	for range addresses {
		s := <-answers
		switch {
		case s.err != nil:
			errs = append(errs, s.err)
		case s.Generation == 0 && s.LastIndex == 0:
			errs = append(errs, fmt.Errorf("%s: %s", s.address, s.Reason))
		default:
			if found = append(found, s); len(found) == 1 {
				defer time.AfterFunc(staleGracePeriod, cancel).Stop()
			}
		}
	}
	if len(found) == 0 {
		return nil, WithHint(errors.Join(errs...), "no node is reachable; \"hawser recover archive FILE --data-dir DIR\" reads the data directory of a stopped node")
	}
	return found, nil
}

func queryNode(ctx context.Context, c *cli.Context, address string) nodeStatus {
	conn, err := Dial(c, []string{address})
	if err != nil {
		return nodeStatus{address: address, err: err}
	}
	defer func() { _ = conn.Close() }()
	status, err := conn.Cluster().Status(ctx)
	return nodeStatus{address: address, Status: status, err: err}
}
