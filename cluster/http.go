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

// readyTimeout limits one readiness check between nearby nodes; see [Node.readTimeout].
const readyTimeout = time.Second

// maxHeaderBytes is large enough for the labels of a version, even if every byte is escaped.
const maxHeaderBytes = 80 << 10

// httpServer serves probes and metrics:
//
//	/healthz  200 while the node runs, 503 after it has halted
//	/readyz   200 while the node can serve calls: it knows a leader and has caught up
//	/metrics  Prometheus text format
//
// With access control, the metrics have all their labels only for callers that may read everything.
// Without it, they have all labels only if the request uses a known host name of the node. Other
// callers get [publicMetrics]. [Config.probeView] decides how much callers on other machines see.
//
// All other paths go to the handler passed to [Node.HandleHTTP]. A node with a certificate also
// accepts HTTPS on the same address, and sets http.Request.TLS for those requests.
type httpServer struct {
	server   *http.Server
	done     chan error
	fallback atomic.Pointer[http.Handler]
}

// HandleHTTP serves h on the node's HTTP address for all paths except those of probes and metrics.
// The server's timeouts suit probes, so a handler of long requests must set its own deadlines with
// http.ResponseController. Close waits briefly for requests in flight.
func (n *Node) HandleHTTP(h http.Handler) { n.http.fallback.Store(&h) }

func serveHTTP(l net.Listener, metrics prometheus.Gatherer, n *Node) *httpServer {
	mux := http.NewServeMux()
	mux.Handle("GET /healthz", n.restrictProbe(n.probe(n.healthy)))
	mux.Handle("GET /readyz", n.restrictProbe(n.probe(n.readyByName)))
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

// metricsPage returns the handler of /metrics.
func metricsPage(m prometheus.Gatherer, readsAll func(*http.Request) bool) probeHandler {
	page := func(g prometheus.Gatherer) http.Handler {
		return promhttp.HandlerFor(g, promhttp.HandlerOpts{MaxRequestsInFlight: 4, Timeout: 10 * time.Second})
	}
	all, nameless := page(m), page(publicMetrics{m})
	return func(w http.ResponseWriter, r *http.Request, isBrief bool) {
		if !isBrief && readsAll(r) {
			all.ServeHTTP(w, r)
			return
		}
		nameless.ServeHTTP(w, r)
	}
}

// mayReadAll reports whether the sender of r may read the whole cluster.
func (n *Node) mayReadAll(r *http.Request) bool {
	return n.guard.MayReadAll(r.Context(), r.Header.Values("Authorization"), certificateOf(r))
}

// callerOf authenticates the sender of r.
func (n *Node) callerOf(r *http.Request) (c connlimit.Caller) {
	c.Identity, c.IsAdmin, c.AuthErr = n.guard.Authenticate(r.Context(), r.Header.Values("Authorization"), certificateOf(r))
	return c
}

// certificateOf returns the identity in the verified client certificate of r, or "" if there is
// none.
func certificateOf(r *http.Request) string {
	if r.TLS == nil || len(r.TLS.VerifiedChains) == 0 {
		return ""
	}
	return auth.CertificateName(r.TLS.VerifiedChains[0][0])
}

func isProbe(path string) bool { return path == "/healthz" || path == "/readyz" || path == "/metrics" }

// probeHandler serves a probe or the metrics. If isBrief is true, it omits failure reasons and
// the names that clients have chosen.
type probeHandler func(w http.ResponseWriter, r *http.Request, isBrief bool)

// restrictProbe wraps h so that each caller gets only the detail that it may see.
func (n *Node) restrictProbe(h probeHandler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		view := n.probeView(r)
		if view == probeRefused {
			http.Error(w, "use HTTPS with a token that may read the whole cluster, or start the node with --open-probes", http.StatusForbidden)
			return
		}
		h(w, r, view == probeBrief)
	}
}

func (n *Node) probe(check func(context.Context) error) probeHandler {
	return func(w http.ResponseWriter, r *http.Request, isBrief bool) {
		ctx, cancel := context.WithTimeout(r.Context(), n.readTimeout())
		defer cancel()
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		if err := check(ctx); err != nil {
			w.WriteHeader(http.StatusServiceUnavailable)
			if isBrief {
				err = errors.New("not ready; see the node's log for the reason")
			}
			_, _ = fmt.Fprintln(w, err)
			return
		}
		_, _ = fmt.Fprintln(w, "ok")
	}
}

// close shuts the server down gracefully until ctx ends, and then forcibly. It waits for the
// serving goroutine.
func (h *httpServer) close(ctx context.Context) error {
	err := h.server.Shutdown(ctx)
	if err != nil && errors.Is(err, ctx.Err()) {
		err = h.server.Close() // a slow client is not a failure of the node
	}
	if served := <-h.done; !errors.Is(served, http.ErrServerClosed) {
		err = errors.Join(err, served)
	}
	return err
}
