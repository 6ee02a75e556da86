// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// webhookReceiver is the receiver of a webhook. It answers no request while hangs is set.
type webhookReceiver struct {
	hangs atomic.Bool
	mu    sync.Mutex
	lines []string
}

func (c *webhookReceiver) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	var m struct{ Text string }
	if err := json.NewDecoder(r.Body).Decode(&m); err != nil || c.hangs.Load() {
		<-r.Context().Done()
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lines = append(c.lines, m.Text)
}

func (c *webhookReceiver) has(want ...string) func() error {
	return func() error {
		c.mu.Lock()
		defer c.mu.Unlock()
		if !slices.Equal(c.lines, want) {
			return fmt.Errorf("it has %q", c.lines)
		}
		return nil
	}
}

// Claim: when an agent asks a question, the resulting signal appears in the events, the metrics and
// the webhook. If the webhook receiver hangs, the leader reports a condition. After a leader
// change, the new leader posts only the signals that the receiver has not accepted yet.
func TestSignals_SurviveTheLeader(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		file, receiver := filepath.Join(t.TempDir(), "webhook"), &webhookReceiver{}
		c := simtest.PrepareCluster(t, 3, hawsertest.WithConfig(func(cfg *cluster.Config) { cfg.WebhookFile = file }))
		listener, err := c.Config(0).Tuning.Ports.Listen(t.Context(), "tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		server := &http.Server{Handler: receiver, ReadHeaderTimeout: time.Minute}
		go func() { _ = server.Serve(listener) }()
		defer func() { _ = server.Close() }()
		if err := os.WriteFile(file, []byte("http://"+listener.Addr().String()+"/hook\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		for i := range 3 {
			c.StartNode(i)
		}
		for i := range 3 {
			c.AwaitReady(i)
		}
		ask := func(name, question string) {
			if _, err := c.Client().Agent(name).Save(t.Context(), []byte("{}"), client.Overwrite(), client.Label(hawser.LabelAsks, question)); err != nil {
				t.Fatal(err)
			}
		}
		shows := func(node int, line string) func() error {
			return func() error {
				if !strings.Contains(string(metricsOf(t, c.Node(node), "")), "\n"+line+"\n") {
					return errors.New("no " + line)
				}
				return nil
			}
		}

		for batch, err := range c.Client().Watch(t.Context(), client.Kinds(hawser.EventSignal)) {
			if err != nil {
				t.Fatal(err)
			}
			if len(batch.Events) == 0 {
				ask("a", "Ship it?")
				continue
			}
			if e := batch.Events[0]; e.Name.Name != "a" || e.Reason != "agent-waits: a question waits for an answer" {
				t.Errorf("the event is %+v", e)
			}
			break
		}
		const first, second = "Hawser agent-waits (`a`): `Ship it?`", "Hawser agent-waits (`b`): `Pay it?`"
		c.Eventually("the chat has the question", receiver.has(first))

		receiver.hangs.Store(true)
		ask("b", "Pay it?")
		time.Sleep(20 * time.Second)
		c.Eventually("the leader complains", shows(c.Leader(), `hawser_condition{name="webhook-fails"} 1`))
		old := c.KillLeader()
		receiver.hangs.Store(false)
		c.Eventually("the chat has both questions once", receiver.has(first, second))
		c.Eventually("a node counts both", shows((old+1)%3, `hawser_signals_open{name="agent-waits"} 2`))
		time.Sleep(5 * time.Second)
		c.Eventually("nothing was repeated", receiver.has(first, second))
		c.Eventually("nothing has begun again", shows(c.Leader(), `hawser_signals_begun_total{name="agent-waits"} 2`))
	})
}

// Claim: a token raises a signal when it is about to expire, and a newer token of the same identity
// ends the signal.
func TestSignals_TokenThatEnds(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.PrepareCluster(t, 1)
		c.StartNode(0)
		c.AwaitReady(0)
		create := func() {
			if _, _, err := c.Client().Access().CreateToken(t.Context(), "ci", 48*time.Hour); err != nil {
				t.Fatal(err)
			}
		}
		open := func(n int) func() error {
			return func() error {
				line := fmt.Sprintf("\nhawser_signals_open{name=\"token-ends\"} %d\n", n)
				if !strings.Contains(string(metricsOf(t, c.Node(0), "")), line) {
					return errors.New("no " + line)
				}
				return nil
			}
		}
		create()
		time.Sleep(time.Minute)
		c.Eventually("a new token is no signal", open(0))

		c.Stop(0) // stop the node, so that days of virtual time pass quickly
		time.Sleep(47 * time.Hour)
		c.Restart(0)
		c.Eventually("the token is a signal", open(1))
		create()
		c.Eventually("its successor ends the signal", open(0))
	})
}

// Claim: an agent whose owner waits for an unavailable service raises one signal.
// The signal stays open across an election, without a second event. It ends when the agent
// completes its next step.
func TestSignals_ServiceWait(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 3)
		var reporter client.Reporter
		if _, err := c.Client().Agent("support").Claim(t.Context(), client.TTL(time.Minute), client.Reports(&reporter)); err != nil {
			t.Fatal(err)
		}
		node := (c.Leader() + 1) % 3
		// report sends the health report r once per second, and then checks how many signals are
		// open and how many have begun in total.
		report := func(r hawser.HealthReport, seconds, open, begun int) {
			t.Helper()
			for range seconds {
				reporter.Set(r)
				time.Sleep(time.Second)
			}
			page := string(metricsOf(t, c.Node(node), ""))
			for metric, n := range map[string]int{"open": open, "begun_total": begun} {
				if line := fmt.Sprintf("hawser_signals_%s{name=\"service-unavailable\"} %d\n", metric, n); !strings.Contains(page, line) {
					t.Fatalf("after %+v the metrics lack %s", r, line)
				}
			}
		}
		noCredit := hawser.HealthReport{Waiting: true, WaitsFor: "429: insufficient_quota"}
		report(hawser.HealthReport{Waiting: true, WaitsFor: "a message"}, 35, 0, 0)
		report(noCredit, 25, 0, 0)
		report(noCredit, 10, 1, 1)
		h, err := c.Client().Agent("support").Health(t.Context())
		if err != nil || len(h) != 1 || h[0].State != hawser.HealthDegrading || !strings.Contains(strings.Join(h[0].Reasons, ";"), "service-unavailable") {
			t.Errorf("health: %+v, %v", h, err)
		}
		c.KillLeader()
		for range 45 {
			report(noCredit, 1, 1, 1)
		}
		report(hawser.HealthReport{Steps: 1}, 5, 0, 1)
	})
}
