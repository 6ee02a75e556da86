// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package testcluster

import (
	"fmt"
	"net"
	"strconv"

	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/jepsen/faultnet"
)

// join plans nodes in network namespaces, or on loopback where the machine allows none.
func (r *Rig) join(cfg Config, plan *localcluster.Config) (err error) {
	r.Joined = "namespaces"
	if err = r.joinByNamespaces(cfg, plan); err == nil {
		return nil
	}
	cfg.Log.Warn("nodes cannot have network namespaces", "error", err)
	r.Joined = fmt.Sprintf("loopback (no namespaces: %v)", err)
	plan.Nodes, err = localcluster.PlanFree(cfg.Dir, cfg.Nodes+1)
	return err
}

func (r *Rig) joinByNamespaces(cfg Config, plan *localcluster.Config) error {
	l, err := faultnet.New(cfg.Nodes+1, cfg.Seed)
	if err != nil {
		return err
	}
	hosts := make([]string, cfg.Nodes+1)
	for i := range hosts {
		hosts[i] = l.Address(i)
	}
	r.Network, plan.Nodes, plan.Within = l, localcluster.PlanHosts(cfg.Dir, hosts), l.Within
	return nil
}

func port(address string) uint16 {
	_, text, _ := net.SplitHostPort(address)
	n, _ := strconv.ParseUint(text, 10, 16)
	return uint16(n)
}

// addresses is how many addresses a node that moves has, one after the other.
const addresses = 4

// Move gives a node other ports for its peers, from its next start on. It returns false
// where nodes are joined so that each has one address.
func (r *Rig) Move(i int) bool {
	if r.Network == nil {
		return false
	}
	n := r.Nodes()[i]
	next := func(address string) string {
		host, _, _ := net.SplitHostPort(address)
		first := localcluster.DefaultBasePort + (int(port(address))-localcluster.DefaultBasePort)%movesBy
		move := ((int(port(address))-first)/movesBy + 1) % addresses
		return net.JoinHostPort(host, strconv.Itoa(first+move*movesBy))
	}
	r.Cluster.Move(i, next(n.Peer), next(n.Gossip))
	return true
}

// movesBy is how far the ports of two addresses of a node are apart.
const movesBy = 100
