// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"log/slog"
	"net/http"

	"github.com/hawserdb/hawser/cluster/datadir"
	"github.com/hawserdb/hawser/cluster/listener"
	"github.com/hawserdb/hawser/internal/auth"
)

// isExposed reports whether other machines can reach the node's API and the operator has not set
// Insecure. A private node counts as exposed.
func (c Config) isExposed() bool {
	return c.Private || !c.Insecure && (!listener.IsLoopback(c.ClientAddr) || !listener.IsLoopback(c.HTTPAddr) && c.TLSCert != "")
}

// wantsAccess reports whether a new cluster should enable access control at bootstrap.
func (c Config) wantsAccess() bool { return c.isExposed() || c.AdminTokenFile != "" }

// warnInsecure logs the risks of Insecure. It logs nothing if the node listens only on loopback.
func (c Config) warnInsecure(log *slog.Logger) {
	switch {
	case !c.Insecure || listener.IsLoopback(c.ClientAddr) && listener.IsLoopback(c.HTTPAddr):
	case c.TLSCert == "":
		log.Warn("INSECURE: anyone on the network can read and modify states and tokens, and without access control anyone who can reach this node has full access",
			"client_addr", c.ClientAddr, "http_addr", c.HTTPAddr, "instead", "use --tls-cert and --tls-key instead of --insecure")
	default:
		log.Warn("INSECURE: while access control is off, anyone who can reach this node has full access",
			"client_addr", c.ClientAddr, "http_addr", c.HTTPAddr, "instead", "run hawser access enable, then restart without --insecure")
	}
}

// probeView is the level of detail that a caller gets from probes and metrics.
type probeView int

const (
	// probeRefused means that the caller gets only a hint on how to obtain access.
	probeRefused probeView = iota
	// probeBrief means that the caller gets health and readiness without reasons, and metrics
	// without the names of namespaces, agents, queues and topics.
	probeBrief
	// probeFull means that the caller gets all the details that it may read.
	probeFull
)

// probeView returns how much detail the probes and metrics show to a caller. cluster is zero if the
// node has not joined a cluster yet. mayRead is true if the caller has proved the right to read
// everything.
func (c Config) probeView(cluster datadir.ClusterID, mayRead bool) probeView {
	switch {
	case c.Insecure || listener.IsLoopback(c.HTTPAddr) || !cluster.IsZero() && !cluster.HasSafeDefaults() || mayRead:
		return probeFull
	case c.OpenProbes || cluster.IsZero():
		return probeBrief
	}
	return probeRefused
}

// probeView returns the level of detail for the sender of r.
func (n *Node) probeView(r *http.Request) probeView {
	authorized := n.guard.Enforced() && n.mayReadAll(r)
	if n.cfg.Private && !authorized {
		return probeRefused
	}
	view := n.cfg.probeView(n.dir.Node().State().ClusterID, r.TLS != nil && authorized)
	host, isKnown := auth.KnownHost(r.Host, append([]string{n.cfg.AdvertiseHost}, n.cfg.HTTPHosts...))
	if !isKnown && !authorized && !auth.CertifiedHost(host, n.Certificate(), r.TLS != nil) {
		return min(view, probeBrief) // an unknown host name may indicate a DNS rebinding attack from a web page
	}
	return view
}
