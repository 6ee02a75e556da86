// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Health reads pages from $MODEL. Start it twice: when the owner hangs, freezes or loses its
// directory $WORK, the other process takes over. Probes for Kubernetes are at $PROBES.
package main

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"time"

	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/client/health"
	"github.com/hawserdb/hawser/examples/short/internal/demo"
)

func main() {
	checks, err := health.Start(health.Config{Checks: []health.Check{{
		Name: "disk", Run: func(context.Context) error { _, err := os.ReadDir(os.Getenv("WORK")); return err },
	}}})
	demo.Check(err)
	probes := http.Server{Addr: os.Getenv("PROBES"), Handler: agent.HealthHandler(), ReadTimeout: time.Minute}
	go func() { demo.Check(probes.ListenAndServe()) }()

	cfg := agent.Config[int]{Name: "short/health", Health: checks}
	demo.Check(agent.Run(context.Background(), demo.Dial(), cfg, func(ctx context.Context, t *agent.Turn[int]) error {
		if _, err := demo.Get(ctx, os.Getenv("MODEL")); err != nil {
			return err
		}
		*t.State++
		fmt.Println("page", *t.State)
		return nil
	}))
}
