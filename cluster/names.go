// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/peer"
	"github.com/hawserdb/hawser/cluster/peer/peerpb"
	"github.com/hawserdb/hawser/cluster/policy"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/rpc/hosts"
)

const (
	// hostsFile is the file in the data directory with the last known addresses of host names.
	hostsFile = "hosts.json"
	// lookupWait is how long a dial waits for the name server if the name has resolved before.
	lookupWait = 50 * time.Millisecond
	// maxNameWait is the time after a start for which an outdated host name keeps /readyz failing.
	maxNameWait = time.Minute
	// nameCheckTimeout limits the call that asks another member about this node's host name. The node
	// is ready after a timeout, so this is the longest delay that a slow name server adds to /readyz.
	nameCheckTimeout = 500 * time.Millisecond
)

// openHosts returns a cache that keeps its answers in hostsFile. An outdated address is safe, because the
// peer handshake checks which node answers.
func (n *Node) openHosts() *hosts.Cache {
	return hosts.Open(hosts.Config{
		Lookup: n.cfg.Tuning.Resolver.LookupNetIP,
		Wait:   lookupWait,
		Known:  readHint[hosts.Table](n.dir, hostsFile),
		Save: func(table hosts.Table) {
			if err := writeHint(n.dir, hostsFile, table); err != nil {
				n.componentLog("peer").Warn("failed to save the addresses of host names; the next start needs the name server", "error", err)
			}
		},
	})
}

// hostName returns the host of addr, or "" if the host is an IP address.
func hostName(addr string) string {
	host, _, _ := net.SplitHostPort(addr)
	if _, err := netip.ParseAddr(host); err == nil {
		return ""
	}
	return host
}

// readyByName is like Ready, but after a start it also requires that the node's host name leads to the
// node. A rolling restart of pods would otherwise be so fast that clients find all names outdated at once.
//
// It asks the other members, because a pod finds its own name in /etc/hosts. A member or a name server
// that does not answer delays nothing.
func (n *Node) readyByName(ctx context.Context) error {
	if err := n.Ready(ctx); err != nil {
		return err
	}
	name := hostName(n.peerAddr)
	if name == "" || n.isNameCurrent.Load() || time.Since(n.started) > maxNameWait {
		return nil
	}
	ip, _, _ := net.SplitHostPort(n.gossipAddress())
	live := slices.DeleteFunc(n.discovery.others(), func(id string) bool { return n.liveness(id) != policy.Alive })
	for a := range async.PollEach(ctx, nameCheckTimeout, live, func(ctx context.Context, id string) (*peerpb.CheckNameResponse, error) {
		return peer.Call(ctx, n.port, id, peerpb.PeerClient.CheckName, &peerpb.CheckNameRequest{Ips: []string{ip, n.peerIP}})
	}) {
		if a.Value.GetOutdated() {
			return hawser.Errorf(hawser.CodeUnavailable, "", "", "the name %s does not resolve to %s on %s yet; wait for the DNS caches", name, ip, a.Node)
		}
	}
	n.isNameCurrent.Store(true)
	return nil
}

// CheckName implements peerpb.PeerServer.
func (p *peerServer) CheckName(ctx context.Context, req *peerpb.CheckNameRequest) (*peerpb.CheckNameResponse, error) {
	addr, _ := p.node.addressBook.Resolve(peer.CallerID(ctx))
	name := hostName(addr)
	if name == "" {
		return &peerpb.CheckNameResponse{}, nil
	}
	ips, err := p.node.cfg.Tuning.Resolver.LookupNetIP(ctx, "ip", name) // without the cache, as a client would
	if system, ok := p.node.cfg.Tuning.Resolver.(*net.Resolver); ok {
		err = hosts.ConfirmNotFound(ctx, system, name, err)
	}
	if err != nil {
		return &peerpb.CheckNameResponse{Outdated: hosts.IsNotFound(err)}, nil
	}
	isCurrent := slices.ContainsFunc(ips, func(ip netip.Addr) bool { return slices.Contains(req.GetIps(), ip.Unmap().String()) })
	return &peerpb.CheckNameResponse{Outdated: !isCurrent}, nil
}
