// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
)

// answerTimeout limits an HTTP request's wait for an answer. It is longer than a passive desk needs
// to take over.
const answerTimeout = 20 * time.Second

// front returns a handler that accepts questions at POST /ask/CUSTOMER, with the question as the
// body. Any number of processes may serve it, and a customer may use any of them. /health reports
// whether this process is alive, and /ready whether it can reach the cluster.
func front(c *client.Client) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /ask/{customer}", func(w http.ResponseWriter, r *http.Request) {
		question, err := io.ReadAll(http.MaxBytesReader(w, r.Body, 4<<10))
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), answerTimeout)
		defer cancel()
		e, err := ask(ctx, c, r.PathValue("customer"), string(question))
		if err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		_, _ = fmt.Fprintf(w, "%d. %s (answered by %s)\n", e.Number, e.Answer, e.By)
	})
	mux.HandleFunc("GET /health", func(w http.ResponseWriter, _ *http.Request) { _, _ = fmt.Fprintln(w, "ok") })
	mux.HandleFunc("GET /ready", func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), time.Second)
		defer cancel()
		if err := c.Ready(ctx); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		_, _ = fmt.Fprintln(w, "ok")
	})
	return mux
}

// listen serves h at address until ctx ends, and then shuts down gracefully.
func listen(ctx context.Context, address string, h http.Handler) error {
	server := &http.Server{Addr: address, Handler: h, ReadHeaderTimeout: 5 * time.Second}
	served := make(chan error, 1)
	go func() { served <- server.ListenAndServe() }()
	select {
	case err := <-served:
		return err
	case <-ctx.Done():
	}
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), answerTimeout)
	defer cancel()
	err := server.Shutdown(last)
	if e := <-served; !errors.Is(e, http.ErrServerClosed) {
		err = errors.Join(err, e)
	}
	return err
}

// serveWithProbes is like serve, but also answers probes at address. A Kubernetes Service finds the
// active process with /ready?active=only.
func serveWithProbes(ctx context.Context, c *client.Client, address string) error {
	ctx, stop := context.WithCancelCause(ctx)
	probes := make(chan struct{})
	go func() {
		defer close(probes)
		stop(listen(ctx, address, agent.HealthHandler()))
	}()
	err := serve(ctx, c)
	stop(err)
	<-probes
	return errors.Join(err, context.Cause(ctx))
}

// probe returns an error unless url reports success. It serves as the health check of a container
// without a shell.
func probe(ctx context.Context, url string) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer func() { _ = answer.Body.Close() }()
	if answer.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", url, answer.Status)
	}
	return nil
}
