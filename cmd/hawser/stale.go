// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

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

const flagStale = "stale"

// staleCommands lists the commands that a node can serve without a leader.
var staleCommands = []string{
	"state restore", "state versions", "state show", "state diff", "state verify", "state impact",
	"agent list", "agent show", "agent claims", "agent events", "message list", "effect list", "effect show",
	"txn list", "txn show", "cut list", "cut show", "retention show", "snapshot save", "namespace list",
}

// addStale adds --stale to the commands that can read without a leader. above is the path of their
// parent command.
func (p *program) addStale(commands []*cli.Command, above string) {
	for _, c := range commands {
		name := strings.TrimSpace(above + " " + c.Name)
		p.addStale(c.Subcommands, name)
		if !slices.Contains(staleCommands, name) {
			continue
		}
		c.Flags = append(c.Flags, &cli.BoolFlag{Name: flagStale, Usage: "read from the most up-to-date node that answers, without a leader; the data may be old"})
		action := c.Action
		c.Action = func(c *cli.Context) error {
			if c.Bool(flagStale) {
				if err := p.chooseStale(c); err != nil {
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
	// AgeSeconds is the time since that node last had a leader, or 0 if it has one. Writes from
	// that period are missing.
	AgeSeconds int64 `json:"age_seconds"`
}

// mark adds the key "stale" to a JSON object, or to each object of a JSON list. Every line of text
// except the first must begin with prefix.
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

// awaitsArchive is part of the error from a node of a new cluster that is waiting for a restore.
const awaitsArchive = "waits for its archive"

// saysWhy reports whether err contains a node's reason for not serving, in which case a longer
// timeout would not help.
func saysWhy(err error) bool {
	return slices.ContainsFunc([]string{notInACluster, noLeader, awaitsArchive}, func(why string) bool {
		return strings.Contains(err.Error(), why)
	})
}

// survivor is the result of a status call to one address of --endpoints.
type survivor struct {
	address string
	client.Status
	err error
}

// staleWait limits the wait for the other nodes after the first has responded.
const staleWait = time.Second

// chooseStale sets --endpoints to the most up-to-date node, and prints to stderr how old that
// node's data may be.
func (p *program) chooseStale(c *cli.Context) error {
	addresses := endpoints(c)
	found, err := survivors(c, addresses)
	if err != nil {
		return err
	}
	best := slices.MaxFunc(found, func(a, b survivor) int {
		return slices.Compare([]uint64{a.LastTerm, a.LastIndex, a.AppliedIndex}, []uint64{b.LastTerm, b.LastIndex, b.AppliedIndex})
	})
	for _, s := range found {
		if s.ClusterID != best.ClusterID && s.Generation != 0 && best.Generation != 0 {
			return usageErrorf("--%s names nodes of different clusters: %s is of %s, %s of %s; say which one with --%s",
				flagEndpoints, best.address, best.ClusterID, s.address, s.ClusterID, flagCluster)
		}
	}
	p.stale = &staleness{Node: best.Self.ID, AgeSeconds: int64(best.Leaderless.Round(time.Second) / time.Second)}
	if best.Leader != "" {
		say(p.stderr, "hawser: stale: this is what node %s has, which follows a leader; the newest writes may be missing\n", best.Self.ID)
		return c.Set(flagEndpoints, best.address)
	}
	say(p.stderr, "hawser: stale: this is what node %s has, which has known no leader for %v; what was written since is missing\n",
		best.Self.ID, best.Leaderless.Round(time.Second))
	if silent := slices.DeleteFunc(addresses, func(a string) bool {
		return slices.ContainsFunc(found, func(s survivor) bool { return s.address == a })
	}); len(silent) > 0 {
		say(p.stderr, "hawser: no answer from %s: a node there may have newer writes, if its disk is not lost\n", strings.Join(silent, ", "))
	}
	return c.Set(flagEndpoints, best.address)
}

// survivors queries each address separately, and returns the responding nodes that belong to a
// cluster.
func survivors(c *cli.Context, addresses []string) ([]survivor, error) {
	ctx, cancel := context.WithTimeout(c.Context, c.Duration(flagTimeout))
	defer cancel()
	answers := make(chan survivor, len(addresses))
	for _, address := range addresses {
		go func() { answers <- askSurvivor(ctx, c, address) }()
	}
	var found []survivor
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
				defer time.AfterFunc(staleWait, cancel).Stop()
			}
		}
	}
	if len(found) == 0 {
		return nil, hint(errors.Join(errs...), "no node answers; \"hawser recover archive FILE --data-dir DIR\" reads the data directory of a stopped node")
	}
	return found, nil
}

func askSurvivor(ctx context.Context, c *cli.Context, address string) survivor {
	conn, err := dial(c, []string{address})
	if err != nil {
		return survivor{address: address, err: err}
	}
	defer func() { _ = conn.Close() }()
	status, err := conn.Cluster().Status(ctx)
	return survivor{address: address, Status: status, err: err}
}
