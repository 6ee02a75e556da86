// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/examples/internal/build"
	"github.com/hawserdb/hawser/examples/internal/fleet"
)

// buildPrograms builds the example, and hawser from the root module.
func buildPrograms(t *testing.T) (example, node string) {
	t.Helper()
	example = build.Program(t, ".")
	node = filepath.Join(t.TempDir(), "hawser")
	if out, err := exec.Command("go", "build", "-C", "../..", "-ldflags=-s -w", "-o", node, "./cmd/hawser").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return example, node
}

func until(t *testing.T, what string, isTrue func() bool) {
	t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); !isTrue(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("timed out waiting for", what)
		}
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// world is a worker process with one customer. The model and the shop run in the test's process, so
// that they can record and hold the worker's calls.
type world struct {
	t        *testing.T
	fleet    *fleet.Fleet
	client   *client.Client
	customer *client.Agent
	command  []string
	worker   *fleet.Process
	// invalid counts the calls of sendInvalid.
	invalid int

	mu sync.Mutex // guards the fields below
	// events lists the model's words, and "pay" for each payment. keys has the payments' keys.
	events, keys []string
	// holds blocks an event's call until the channel is closed.
	holds map[string]chan struct{}
}

func newWorld(t *testing.T, f *fleet.Fleet, program string, script func(scriptedMessage) scriptedReply) *world {
	t.Helper()
	w := &world{t: t, fleet: f, client: f.Client(), holds: map[string]chan struct{}{}}
	w.customer = w.client.Agent("customers/" + t.Name())
	shop := newShop(w.client)
	mcp.AddTool(shop, &mcp.Tool{Name: "mail"}, func(ctx context.Context, _ *mcp.CallToolRequest, _ struct{}) (*mcp.CallToolResult, any, error) {
		w.record(ctx, "mail")
		return textResult("Sent."), nil, nil
	})
	shop.AddReceivingMiddleware(w.recordPayments)
	mux := http.NewServeMux()
	mux.Handle("/shop", handlerOf(shop))
	mux.Handle("/v1/", scriptedModel{reply: script, pause: w.record})
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	w.command = []string{program, "--customer=", "--mcp-url", server.URL + "/shop", "--model", "scripted", "--base-url", server.URL + "/v1"}
	w.startWorker()
	return w
}

func (w *world) recordPayments(next mcp.MethodHandler) mcp.MethodHandler {
	return func(ctx context.Context, method string, req mcp.Request) (mcp.Result, error) {
		result, err := next(ctx, method, req)
		if call, ok := req.(*mcp.CallToolRequest); ok && call.Params.Name == "refund" {
			var args refundArgs
			json.Unmarshal(call.Params.Arguments, &args)
			w.mu.Lock()
			w.keys = append(w.keys, args.Key)
			w.mu.Unlock()
			w.record(ctx, "pay")
		}
		return result, err
	}
}

func (w *world) record(_ context.Context, event string) {
	w.mu.Lock()
	w.events = append(w.events, event)
	released := w.holds[event]
	w.mu.Unlock()
	if released != nil {
		select {
		case <-released:
		case <-w.t.Context().Done():
		}
	}
}

func (w *world) hold(event string) (release func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	released := make(chan struct{})
	w.holds[event] = released
	return func() { close(released) }
}

func (w *world) count(event string) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(slices.DeleteFunc(slices.Clone(w.events), func(e string) bool { return e != event }))
}

// refunds returns the number of refunds that a provider with idempotency keys would have paid.
func (w *world) refunds() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	if slices.Contains(w.keys, "") {
		w.t.Error("a payment has no idempotency key")
	}
	return len(slices.Compact(slices.Clone(w.keys)))
}

func (w *world) startWorker() {
	worker := w.fleet.Run([]string{"OPENAI_API_KEY=test"}, w.command[0], w.command[1:]...)
	w.worker = worker
	w.t.Cleanup(func() {
		worker.Kill()
		if strings.Contains(worker.Output(), " field=") || w.t.Failed() {
			w.t.Errorf("the worker has logged:\n%s", worker.Output())
		}
	})
}

func (w *world) killWorker() {
	w.worker.Kill()
	w.startWorker()
}

// killLeader kills the leader, and restarts it after another node has been elected.
func (w *world) killLeader() {
	nodes := w.fleet.Nodes
	leaderOtherThan := func(old int) (leader int) {
		until(w.t, "a leader", func() bool {
			status, err := w.client.Cluster().Status(w.t.Context())
			leader = slices.Index(nodes.Endpoints(), status.LeaderAddress)
			return err == nil && leader >= 0 && leader != old
		})
		return leader
	}
	old := leaderOtherThan(-1)
	check(w.t, nodes.Process(old).Kill())
	leaderOtherThan(old)
	check(w.t, nodes.Start(old))
	check(w.t, nodes.Ready(w.t.Context(), old))
}

func (w *world) send(value any) {
	_, err := client.SendJSON(w.t.Context(), w.client, w.customer.ID().Name, value, client.CreateRecipient())
	check(w.t, err)
}

// awaitItem returns an item that the console lists under "Waiting for you".
func (w *world) awaitItem(kind hawser.WaitingKind) (found hawser.Waiting) {
	until(w.t, fmt.Sprint("an item of the kind ", kind), func() bool {
		for item, err := range w.client.Waiting(w.t.Context(), "") {
			if err == nil && item.Kind == kind {
				found = item
				return true
			}
		}
		return false
	})
	return found
}

// answer sends the request that the console sends.
func (w *world) answer(text string) {
	url, _, _ := strings.Cut(w.fleet.URLs, ",")
	body := fmt.Sprintf(`{"message":%d,"answer":%q}`, w.awaitItem(hawser.WaitingMessage).Number, text)
	resp, err := http.Post(url+"/v1/answers/manager", "application/json", strings.NewReader(body))
	check(w.t, err)
	defer resp.Body.Close()
	if resp.StatusCode >= 300 {
		w.t.Fatal("the answer was rejected:", resp.Status)
	}
}

// readUntil returns the text that a reader of the stream shows, as soon as that text ends with suffix.
func (w *world) readUntil(suffix string) string {
	return w.readWhile(func(text string) bool { return !strings.HasSuffix(text, suffix) })
}

func (w *world) readWhile(isIncomplete func(text string) bool) (text string) {
	ctx, cancel := context.WithTimeout(w.t.Context(), 2*time.Minute)
	defer cancel()
	var chunks []hawser.StreamEvent
	for event, err := range w.customer.FollowStream(ctx) {
		check(w.t, err)
		if event.Type == hawser.StreamReset {
			chunks = slices.DeleteFunc(chunks, func(chunk hawser.StreamEvent) bool { return chunk.Step == event.Step })
		}
		if event.Type == hawser.StreamChunk {
			chunks = append(chunks, event)
		}
		var shown strings.Builder
		for _, chunk := range chunks {
			part, err := client.DecodeJSON[string](chunk.Value)
			check(w.t, err)
			shown.WriteString(part)
		}
		text = shown.String()
		if !isIncomplete(text) {
			return text
		}
	}
	w.t.Fatalf("the stream has ended after %q", text)
	return ""
}

// sendInvalid sends a message that is no request. The agent answers with usage.
func (w *world) sendInvalid(value any) {
	w.send(value)
	w.invalid++
}

// exchange sends a request, and returns the text that a reader shows for it. The answers to invalid
// messages enclose that text.
func (w *world) exchange(req request) string {
	w.send(req)
	w.sendInvalid("end")
	text := w.readWhile(func(text string) bool { return strings.Count(text, usage) < w.invalid })
	return strings.Split(text, usage)[w.invalid-1]
}

// finish waits until the agent has handled its inbox, and returns its state.
func (w *world) finish() (state conversation) {
	until(w.t, "an empty inbox", func() bool {
		cp, err := w.customer.Restore(w.t.Context())
		return err == nil && len(cp.Messages) == 0 && cp.DecodeJSON(&state) == nil
	})
	return state
}
