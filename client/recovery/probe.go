// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/client/health"
	"github.com/hawserdb/hawser/internal/async"
)

const (
	// probeInterval is the time between health probes, and probeTimeout limits each probe. A
	// process is stuck after probeFailures consecutive probes without a response.
	probeInterval = time.Second
	probeTimeout  = 5 * time.Second
	probeFailures = 3
	// maxProbed limits the bytes read from a response.
	maxProbed = 64 << 10
)

// probe polls the process's health endpoint until ctx ends.
func (c *Child) probe(ctx context.Context) {
	silent := 0
	for ctx.Err() == nil {
		async.Sleep(ctx, probeInterval)
		c.mu.Lock()
		r := c.run
		asks := r.exit == nil && r.ready
		c.mu.Unlock()
		if !asks {
			silent = 0
			continue
		}
		unhealthy, err := probeHealth(ctx, c.HealthURL)
		if silent++; err == nil {
			silent = 0
		}
		if silent >= probeFailures {
			unhealthy = []string{fmt.Sprintf("health: no answer, %d times: %v", silent, err)}
		}
		c.mu.Lock()
		r.unhealthy = unhealthy
		c.mu.Unlock()
		if len(unhealthy) > 0 {
			c.signal()
		}
	}
}

// probeHealth requests url and returns the problems that the response reports. The endpoint may be
// [health.Monitor.Handler], [agent.HealthHandler] or any handler that responds with 503 when
// unhealthy.
func probeHealth(ctx context.Context, url string) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return nil, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxProbed))
	switch {
	case err != nil:
		return nil, err
	case resp.StatusCode == http.StatusServiceUnavailable:
		return parseProblems(body), nil
	case resp.StatusCode >= http.StatusBadRequest:
		return nil, fmt.Errorf("status %s", resp.Status)
	}
	return nil, nil
}

// parseProblems extracts the problems from the body of a 503 response.
func parseProblems(body []byte) (list []string) {
	var report health.Report
	if json.Unmarshal(body, &report) == nil {
		list = report.Unhealthy()
	}
	var agents []agent.Status
	if json.Unmarshal(body, &agents) == nil {
		for _, a := range agents {
			if a.Problem != "" {
				list = append(list, a.Agent+": "+a.Problem)
			}
		}
	}
	if len(list) == 0 {
		list = []string{fmt.Sprintf("health: %.200q", strings.TrimSpace(string(body)))}
	}
	return list
}
