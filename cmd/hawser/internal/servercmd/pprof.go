// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package servercmd

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/pprof"
	"strconv"
	"time"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
)

// checkProfilerPort returns an error if port is out of range. 0 disables the profiler.
func checkProfilerPort(port int) error {
	if port < 0 || port > 65535 {
		return cmdutil.UsageErrorf("--%s %d: expected a port from 1 to 65535", flagPprof, port)
	}
	return nil
}

// openProfiler serves pprof on a port of 127.0.0.1 until end is called. If it cannot listen, the
// node runs without the profiler.
func openProfiler(ctx context.Context, port int, log *slog.Logger) (end func()) {
	var listen net.ListenConfig
	l, err := listen.Listen(ctx, "tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
	if err != nil {
		log.WarnContext(ctx, "failed to start the profiler", "error", err)
		return func() {}
	}
	server := &http.Server{Handler: profiler(), ReadHeaderTimeout: 5 * time.Second}
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = server.Serve(l) // returns when the server is closed
	}()
	log.InfoContext(ctx, "profiler started", "url", fmt.Sprintf("http://%s/debug/pprof/", l.Addr()))
	return func() {
		_ = server.Close()
		<-done
	}
}

// profiler returns the pprof handler. To prevent DNS rebinding attacks from web pages, the handler
// accepts only requests with a loopback Host header.
func profiler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("/debug/pprof/", pprof.Index)
	mux.HandleFunc("/debug/pprof/cmdline", pprof.Cmdline)
	mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !isLoopback(r.Host) {
			http.Error(w, "the profiler accepts only local requests; use http://127.0.0.1:PORT", http.StatusForbidden)
			return
		}
		mux.ServeHTTP(w, r)
	})
}
