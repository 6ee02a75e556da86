// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

func openSessions(t *testing.T, conn *client.Client, n int) {
	t.Helper()
	const workers = 100
	var opening sync.WaitGroup
	for first := range workers {
		opening.Go(func() {
			for i := first; i < n; i += workers {
				if err := conn.OpenSession(t.Context(), hawser.NewSessionID()); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	opening.Wait()
}

// awaitSessions waits until the node reports n sessions, and the given count for limit-near.
func awaitSessions(t *testing.T, c *hawsertest.Cluster, n, near int) {
	t.Helper()
	c.Eventually("the sessions are measured", func() error {
		page := string(metricsOf(t, c.Node(0), ""))
		for _, want := range []string{
			fmt.Sprintln(`hawser_limit_used_ratio{name="sender-sessions"}`, float64(n)/hawser.MaxSessions),
			fmt.Sprintln(`hawser_condition{name="limit-near"}`, near),
		} {
			if !strings.Contains(page, want) {
				return fmt.Errorf("the metrics lack %q", want)
			}
		}
		return nil
	})
}

// Claim: sessions raise limit-near at 80 %. At the limit, new senders evict the oldest idle ones. An
// evicted sender continues, and its retries fail without a second delivery, also over HTTP.
func TestSessions_WarnAndEvict(t *testing.T) {
	testutil.Long(t)
	simtest.Run(t, func(t *testing.T) {
		c, ctx := simtest.StartCluster(t, 1, withTestClock), t.Context()
		withAPI(t, c)
		conn := c.Client()
		saveEach(t, conn, "a")
		sender := conn.Sender()
		sent, err := sender.Send(ctx, "a", nil)
		if err != nil {
			t.Fatal(err)
		}
		post := func(session, sequence, wantStatus int, wantText string) {
			t.Helper()
			status, body := overHTTP(t, c, fmt.Sprintf("POST /v1/messages/a?session=%032x&sequence=%d", session, sequence), "", "", "hello")
			if text := body(); status != wantStatus || !strings.Contains(text, wantText) {
				t.Errorf("message %d of session %d: %d %s, want %d with %q", sequence, session, status, text, wantStatus, wantText)
			}
		}
		post(1, 1, http.StatusCreated, "")
		post(2, 1, http.StatusCreated, "")
		post(2, 2, http.StatusCreated, "")
		time.Sleep(time.Second)
		openSessions(t, conn, 7996)
		awaitSessions(t, c, 7999, 0)
		openSessions(t, conn, 1)
		awaitSessions(t, c, 8000, 1)
		openSessions(t, conn, 2000)
		if err := conn.OpenSession(ctx, hawser.NewSessionID()); !errors.Is(err, hawser.ErrOverloaded) {
			t.Fatalf("a session beside 10,000 recent ones: %v, want overloaded", err)
		}

		advanceTo(t, c, time.Hour, time.Hour)
		openSessions(t, conn, 1000)
		if _, err := conn.Send(ctx, "a", nil, client.WithMessageID(sent.ID)); hawser.ReasonOf(err) != hawser.ReasonSessionEvicted {
			t.Errorf("a retry: %v, want the reason session_evicted", err)
		}
		post(1, 1, http.StatusConflict, "session_evicted")
		post(2, 2, http.StatusGatewayTimeout, "session_evicted")
		post(2, 3, http.StatusConflict, "was not sent")
		next, err := sender.Send(ctx, "a", nil)
		if err != nil {
			t.Fatal(err)
		}
		if want := sent.Number + 4; next.Number != want {
			t.Errorf("the next message has the number %d, want %d", next.Number, want)
		}
	})
}

// Claim: a node reports limit-near when its HTTP streams are nearly used up.
func TestStreams_WarnNearTheLimit(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 1, simtest.InMemory, hawsertest.WithConfig(func(cfg *cluster.Config) { cfg.Tuning.HTTPConnections = 64 }))
		withAPI(t, c)
		nearText := func() string {
			status, err := c.Client().Cluster().Status(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			for _, held := range status.Conditions {
				if held.Name == "limit-near" {
					return held.Text
				}
			}
			return ""
		}
		for streams := range 40 {
			if text := nearText(); text != "" {
				t.Fatalf("with %d streams: %s", streams, text)
			}
			overHTTP(t, c, "GET /v1/events", "", "", "")
		}
		if text := nearText(); !strings.Contains(text, "http-streams: 40 of 49 (81 %)") {
			t.Errorf("with 40 streams: %q", text)
		}
	})
}
