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

// staleCommands read what a node without a leader can answer too.
var staleCommands = []string{
	"state restore", "state versions", "state show", "state diff", "state verify", "state impact",
	"agent list", "agent show", "agent claims", "agent events", "message list", "effect list", "effect show",
	"txn list", "txn show", "cut list", "cut show", "retention show", "snapshot save", "namespace list",
}

// addStale gives the commands that can read without a leader the flag for it.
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

// staleness says where the result of a stale read comes from.
type staleness struct {
	// Node is the id of the node that answered.
	Node string `json:"node"`
	// AgeSeconds is for how long that node has known no leader: what was written since is
	// missing. 0 while it knows one.
	AgeSeconds int64 `json:"age_seconds"`
}

// mark adds the key "stale" to an object in JSON, or to each object of a list. Of a text that
// begins with an object, every line but the first one begins with prefix.
func (s *staleness) mark(text, prefix string) string {
	if s == nil {
		return text
	}
	value, err := json.Marshal(s)
	if err != nil {
		panic(err) // a string and a number can be encoded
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

// awaitsArchive is how a node of a new cluster says that it is to be filled first.
const awaitsArchive = "waits for its archive"

// saysWhy reports whether a node has answered why it does nothing for now, so that more time
// would not help.
func saysWhy(err error) bool {
	return slices.ContainsFunc([]string{notInACluster, noLeader, awaitsArchive}, func(why string) bool {
		return strings.Contains(err.Error(), why)
	})
}

// survivor is a node that has answered, at an address of --endpoints.
type survivor struct {
	address string
	client.Status
	err error
}

// staleWait is how long the other nodes are waited for once one has answered.
const staleWait = time.Second

// chooseStale finds the node that has most, and has the command ask that one alone. It says
// on stderr how old that is.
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

// survivors asks every address for itself, and returns the nodes of a cluster that answer.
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
