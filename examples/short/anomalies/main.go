// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Anomalies measures the latency of the model at $MODEL. "hawser agent anomalies" reports a slow
// response, even right after a restart.
package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/client/anomaly"
	"github.com/hawserdb/hawser/examples/short/internal/demo"
)

func main() {
	detector, err := anomaly.New(anomaly.Config{})
	demo.Check(err)

	cfg := agent.Config[int]{Name: "short/anomalies", Anomalies: detector}
	demo.Check(agent.Run(context.Background(), demo.Dial(), cfg, func(ctx context.Context, t *agent.Turn[int]) error {
		began := time.Now()
		if _, err := demo.Get(ctx, os.Getenv("MODEL")); err != nil {
			return err
		}
		*t.State++
		fmt.Println("call", *t.State)
		_, err := detector.ObserveMap(time.Now(), map[string]float64{"latency_ms": float64(time.Since(began).Milliseconds())})
		return err
	}))
}
