// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/client/anomaly"
	"github.com/hawserdb/hawser/client/health"
	"github.com/hawserdb/hawser/hawsertest"
)

// An agent reads three pages. The first process dies after the second call, before saving the
// result. The next process fetches only the third page.
func ExampleRun() {
	endpoint, stop := hawsertest.StartExample()
	defer stop()
	type state struct{ Pages []string }
	ctx, crash := context.WithCancel(context.Background())
	fetch := func(_ context.Context, key string) (string, error) {
		fmt.Println("fetch")
		return "a page", nil
	}
	run := func(ctx context.Context, crashes bool) error {
		c, err := client.Dial(client.Config{Endpoints: []string{endpoint}})
		if err != nil {
			return err
		}
		defer func() { _ = c.Close() }()
		cfg := agent.Config[state]{Name: "crew/reader", Logger: slog.New(slog.DiscardHandler)}
		return agent.Run(ctx, c, cfg, func(ctx context.Context, t *agent.Turn[state]) error {
			n := len(t.State.Pages)
			if n == 3 {
				return agent.Done
			}
			page, err := client.EffectJSON(ctx, t, fmt.Sprint("page-", n), hawser.OnUnknownRetry, fetch)
			if err != nil {
				return err
			}
			if crashes && n == 1 {
				crash()
				return ctx.Err()
			}
			t.State.Pages = append(t.State.Pages, page)
			return nil
		})
	}
	fmt.Println("first:", run(ctx, true))
	fmt.Println("second:", run(context.Background(), false))
	// Output:
	// fetch
	// fetch
	// first: <nil>
	// fetch
	// second: <nil>
}

// An agent is replaced when it becomes unhealthy. Its health is visible to probes, to "hawser agent
// health" and to the waiting instances.
func ExampleConfig_health() {
	endpoint, stop := hawsertest.StartExample()
	defer stop()
	c, err := client.Dial(client.Config{Endpoints: []string{endpoint}})
	if err != nil {
		panic(err)
	}
	defer func() { _ = c.Close() }()
	checks, err := health.Start(health.Config{Checks: []health.Check{{Name: "memory", Run: health.MemoryShare(0.9)}}})
	if err != nil {
		panic(err)
	}
	defer func() { _ = checks.Close() }()
	probes := agent.HealthHandler() // your program serves it: http.Handle("/", probes)

	type state struct{ Asked int }
	cfg := agent.Config[state]{Name: "crew/reader", Health: checks, Failover: true}
	err = agent.Run(context.Background(), c, cfg, func(context.Context, *agent.Turn[state]) error {
		answer := httptest.NewRecorder()
		probes.ServeHTTP(answer, httptest.NewRequest(http.MethodGet, "/health", http.NoBody))
		fmt.Println(answer.Code)
		return agent.Done
	})
	if err != nil {
		panic(err)
	}
	// Output: 200
}

// An agent's model slows down. The cluster stores the baseline for the next process, and the
// runtime reports the anomaly for "hawser agent anomalies".
func ExampleConfig_anomalies() {
	endpoint, stop := hawsertest.StartExample()
	defer stop()
	c, err := client.Dial(client.Config{Endpoints: []string{endpoint}})
	if err != nil {
		panic(err)
	}
	defer func() { _ = c.Close() }()
	detector, err := anomaly.New(anomaly.Config{})
	if err != nil {
		panic(err)
	}
	defer detector.Close()

	type state struct{ Asked int }
	cfg := agent.Config[state]{Name: "crew/reader", Anomalies: detector, Every: 100, Logger: slog.New(slog.DiscardHandler)}
	err = agent.Run(context.Background(), c, cfg, func(ctx context.Context, t *agent.Turn[state]) error {
		latency := float64(180 + t.State.Asked*37%41)
		if t.State.Asked++; t.State.Asked == 300 {
			latency = 4000
		}
		if _, err := detector.ObserveMap(time.Now(), map[string]float64{"latency_ms": latency, "errors": 0}); err != nil {
			return err
		}
		if t.State.Asked < 300 {
			return nil
		}
		fmt.Println(reported(ctx, c)) // the cluster learns of the anomaly within about a second
		return agent.Done
	})
	if err != nil {
		panic(err)
	}
	// Output: latency_ms is 4000, its median 201
}

// reported waits until the cluster knows of an anomaly, and returns its description.
func reported(ctx context.Context, c *client.Client) string {
	for ctx.Err() == nil {
		list, err := c.Agent("crew/reader").Health(ctx)
		if err == nil && len(list) > 0 && strings.Contains(list[0].Report.LastOdd, "4000") {
			return list[0].Report.LastOdd
		}
		time.Sleep(50 * time.Millisecond)
	}
	return ""
}
