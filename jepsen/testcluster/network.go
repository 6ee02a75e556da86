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

// join plans the nodes' addresses in network namespaces, or on loopback if namespaces are
// unavailable.
func (r *Cluster) join(cfg Config, plan *localcluster.Config) (err error) {
	r.Joined = "namespaces"
	if err = r.joinByNamespaces(cfg, plan); err == nil {
		return nil
	}
	cfg.Log.Warn("nodes cannot have network namespaces", "error", err)
	r.Joined = fmt.Sprintf("loopback (no namespaces: %v)", err)
	plan.Nodes, err = localcluster.PlanFree(cfg.Dir, cfg.Nodes+1)
	return err
}

func (r *Cluster) joinByNamespaces(cfg Config, plan *localcluster.Config) error {
	l, err := faultnet.New(cfg.Nodes+1, cfg.Seed)
	if err != nil {
		return err
	}
	hosts := make([]string, cfg.Nodes+1)
	for i := range hosts {
		hosts[i] = l.Address(i)
	}
	r.Network, plan.Nodes, plan.Wrapper = l, localcluster.PlanHosts(cfg.Dir, hosts), l.Within
	return nil
}

func port(address string) uint16 {
	_, text, _ := net.SplitHostPort(address)
	n, _ := strconv.ParseUint(text, 10, 16)
	return uint16(n)
}

// addresses is the number of different addresses that a node cycles through when faults move it
// repeatedly.
const addresses = 4

// Move assigns new peer ports to node i, starting with its next run. It returns false on loopback,
// where each node has a fixed address.
func (r *Cluster) Move(i int) bool {
	if r.Network == nil {
		return false
	}
	n := r.Nodes()[i]
	next := func(address string) string {
		host, _, _ := net.SplitHostPort(address)
		first := localcluster.DefaultBasePort + (int(port(address))-localcluster.DefaultBasePort)%portStride
		move := ((int(port(address))-first)/portStride + 1) % addresses
		return net.JoinHostPort(host, strconv.Itoa(first+move*portStride))
	}
	r.Cluster.Move(i, next(n.Peer), next(n.Gossip))
	return true
}

// portStride is the distance between the ports of consecutive addresses.
const portStride = 100
