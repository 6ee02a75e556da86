// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/hawserdb/hawser/cluster/listener"
	"github.com/hawserdb/hawser/internal/auth"
	"github.com/hawserdb/hawser/internal/flowcontrol/connlimit"
)

// readyTimeout bounds one readiness check.
const readyTimeout = time.Second

// maxHeaderBytes has room for the labels of a version, each byte of them escaped.
const maxHeaderBytes = 80 << 10

// httpServer serves probes and metrics:
//
//	/healthz  200 while the process works, 503 once it is stopping itself
//	/readyz   200 while the node can take calls: it knows a leader and has caught up
//	/metrics  Prometheus text format; with ?names=old the names of earlier versions. With access
//	          control it names agents only to those who may read all. Without access control it
//	          names them only if the request calls the node by a name of its own
//
// and all else from the handler that [Node.HandleHTTP] was given. Where other machines reach the
// probes and metrics, [Config.probeView] says who sees what of them. If the node has a certificate
// it takes HTTPS at the same address; http.Request.TLS tells which requests came that way.
type httpServer struct {
	server   *http.Server
	done     chan error
	fallback atomic.Pointer[http.Handler]
}

// HandleHTTP has h answer at the node's address for HTTP, but for the paths of probes and
// metrics. The server's limits are those for probes: a handler of long requests sets
// deadlines of its own (http.ResponseController). Close waits a moment for it.
func (n *Node) HandleHTTP(h http.Handler) { n.http.fallback.Store(&h) }

func serveHTTP(l net.Listener, metrics gatherers, n *Node) *httpServer {
	mux := http.NewServeMux()
	mux.Handle("GET /healthz", n.restrictProbe(probe(n.healthy)))
	mux.Handle("GET /readyz", n.restrictProbe(probe(n.Ready)))
	mux.Handle("GET /metrics", n.restrictProbe(metricsPage(metrics, n.mayReadAll)))
	h := &httpServer{done: make(chan error, 1)}
	h.server = &http.Server{
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			return connlimit.WithConn(listener.WithConn(ctx, c), c)
		},
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			r.TLS = listener.TLSState(r)
			connlimit.Begin(w, r)
			if others := h.fallback.Load(); others != nil && !isProbe(r.URL.Path) {
				(*others).ServeHTTP(w, r.WithContext(connlimit.WithCaller(r.Context(), n.callerOf(r))))
				return
			}
			defer connlimit.Probe(r)()
			mux.ServeHTTP(w, r)
		}),
		ReadHeaderTimeout: 5 * time.Second,
		ReadTimeout:       10 * time.Second,
		WriteTimeout:      30 * time.Second,
		IdleTimeout:       time.Minute,
		MaxHeaderBytes:    maxHeaderBytes,
	}
	go func() { h.done <- h.server.Serve(l) }()
	return h
}

// metricsPage answers with the metrics, or with their old names for who asks for them.
func metricsPage(m gatherers, readsAll func(*http.Request) bool) probeHandler {
	page := func(g prometheus.Gatherer) http.Handler {
		return promhttp.HandlerFor(g, promhttp.HandlerOpts{MaxRequestsInFlight: 4, Timeout: 10 * time.Second})
	}
	pages := func(m gatherers) http.HandlerFunc {
		metrics, old := page(m.metrics), page(m.old)
		return func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Query().Get("names") == "old" {
				old.ServeHTTP(w, r)
				return
			}
			metrics.ServeHTTP(w, r)
		}
	}
	all, nameless := pages(m), pages(gatherers{metrics: withoutAgents{m.metrics}, old: withoutAgents{m.old}})
	return func(w http.ResponseWriter, r *http.Request, isBrief bool) {
		if !isBrief && readsAll(r) {
			all(w, r)
			return
		}
		nameless(w, r)
	}
}

// mayReadAll reports whether a request comes from somebody who may read the whole cluster.
func (n *Node) mayReadAll(r *http.Request) bool {
	return n.guard.MayReadAll(r.Context(), r.Header.Values("Authorization"), certificateOf(r))
}

// callerOf returns who sends a request.
func (n *Node) callerOf(r *http.Request) (c connlimit.Caller) {
	c.Identity, c.IsAdmin, c.Refusal = n.guard.Who(r.Context(), r.Header.Values("Authorization"), certificateOf(r))
	return c
}

// certificateOf returns the identity of a request's verified certificate, empty for none.
func certificateOf(r *http.Request) string {
	if r.TLS == nil || len(r.TLS.VerifiedChains) == 0 {
		return ""
	}
	return auth.CertificateName(r.TLS.VerifiedChains[0][0])
}

func isProbe(path string) bool { return path == "/healthz" || path == "/readyz" || path == "/metrics" }

// probeHandler answers a probe, or with metrics. A brief answer has no reasons and no names of agents.
type probeHandler func(w http.ResponseWriter, r *http.Request, isBrief bool)

// restrictProbe returns h for those who may see it.
func (n *Node) restrictProbe(h probeHandler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		view := n.probeView(r)
		if view == probeRefused {
			http.Error(w, "call by https, with a token that may read the whole cluster, or start the node with --open-probes", http.StatusForbidden)
			return
		}
		h(w, r, view == probeBrief)
	}
}

func probe(check func(context.Context) error) probeHandler {
	return func(w http.ResponseWriter, r *http.Request, isBrief bool) {
		ctx, cancel := context.WithTimeout(r.Context(), readyTimeout)
		defer cancel()
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		if err := check(ctx); err != nil {
			w.WriteHeader(http.StatusServiceUnavailable)
			if isBrief {
				err = errors.New("no; the log of the node says why")
			}
			_, _ = fmt.Fprintln(w, err)
			return
		}
		_, _ = fmt.Fprintln(w, "ok")
	}
}

// close ends the server within ctx and joins it.
func (h *httpServer) close(ctx context.Context) error {
	err := h.server.Shutdown(ctx)
	if err != nil {
		err = errors.Join(err, h.server.Close())
	}
	if served := <-h.done; !errors.Is(served, http.ErrServerClosed) {
		err = errors.Join(err, served)
	}
	return err
}
