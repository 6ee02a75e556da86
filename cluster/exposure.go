// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"log/slog"
	"net/http"

	"github.com/hawserdb/hawser/cluster/listener"
	"github.com/hawserdb/hawser/cluster/membership"
	"github.com/hawserdb/hawser/internal/auth"
)

// isExposed reports whether other machines reach the node's API, which nobody has called safe
// without access control (Insecure).
func (c Config) isExposed() bool {
	return !c.Insecure && (!listener.IsLoopback(c.ClientAddr) || !listener.IsLoopback(c.HTTPAddr) && c.TLSCert != "")
}

// wantsAccess reports whether a new cluster has access control from its founding.
func (c Config) wantsAccess() bool { return c.isExposed() || c.AdminTokenFile != "" }

// warnInsecure says what follows from Insecure. Without other machines nothing does.
func (c Config) warnInsecure(log *slog.Logger) {
	switch {
	case !c.Insecure || listener.IsLoopback(c.ClientAddr) && listener.IsLoopback(c.HTTPAddr):
	case c.TLSCert == "":
		log.Warn("INSECURE: whoever is in the network can read and change states and tokens, and without access control everybody who reaches this node may do everything",
			"client_addr", c.ClientAddr, "http_addr", c.HTTPAddr, "instead", "--tls-cert and --tls-key in the place of --insecure")
	default:
		log.Warn("INSECURE: while access control is off, everybody who reaches this node may do everything",
			"client_addr", c.ClientAddr, "http_addr", c.HTTPAddr, "instead", "hawser access enable, then a start without --insecure")
	}
}

// probeView is what a caller sees of probes and metrics.
type probeView int

const (
	// probeRefused is nothing but how to see more.
	probeRefused probeView = iota
	// probeBrief is whether the node works and is ready, without a reason, and metrics without names of agents.
	probeBrief
	// probeFull is everything that the caller may read.
	probeFull
)

// probeView returns what a node of a cluster, zero for none yet, shows of probes and metrics.
// mayRead says that the caller has proved to have the right to read everything.
func (c Config) probeView(cluster membership.ClusterID, mayRead bool) probeView {
	switch {
	case c.Insecure || listener.IsLoopback(c.HTTPAddr) || !cluster.IsZero() && !cluster.HasSafeDefaults() || mayRead:
		return probeFull
	case c.OpenProbes || cluster.IsZero():
		return probeBrief
	}
	return probeRefused
}

// probeView returns what the sender of a request sees of probes and metrics.
func (n *Node) probeView(r *http.Request) probeView {
	authorized := n.guard.Enforced() && n.mayReadAll(r)
	view := n.cfg.probeView(n.dir.Node().State().ClusterID, r.TLS != nil && authorized)
	if _, isKnown := auth.KnownHost(r.Host, append([]string{n.cfg.AdvertiseHost}, n.cfg.HTTPHosts...)); !isKnown && !authorized {
		return min(view, probeBrief) // a web page may have sent it
	}
	return view
}
