// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package fencedresource is an external resource guarded by locks. It accepts a write only if the
// writer's fence is current, and records its decisions in order.
//
// Like a bucket or a database, it runs in its own process with its own file, so the order of writes
// is independent of the cluster.
package fencedresource

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/jepsen/history"
)

// Command is the argument that runs the harness's executable as a resource.
const Command = "resource"

// Task configures a resource.
type Task struct {
	// Dir is a private directory for the socket and the state file.
	Dir string `json:"dir"`
	// Begin is the start of the run.
	Begin time.Duration `json:"begin"`
}

// Socket returns the socket path of the resource that uses dir.
func Socket(dir string) string { return filepath.Join(dir, "socket") }

// WriteRequest is a write with a fence.
type WriteRequest struct {
	Client int          `json:"client"`
	Lock   string       `json:"lock"`
	Value  string       `json:"value"`
	Fence  hawser.Fence `json:"fence"`
}

// Main is the entry point of the resource's process. It runs until in is closed, and reports each
// decision to out, in order.
func Main(ctx context.Context, text string, in io.Reader, out io.Writer) error {
	var task Task
	if err := json.Unmarshal([]byte(text), &task); err != nil {
		return fmt.Errorf("read the resource's task: %w", err)
	}
	listener, err := (&net.ListenConfig{}).Listen(ctx, "unix", Socket(task.Dir))
	if err != nil {
		return fmt.Errorf("resource: %w", err)
	}
	f := &file{path: filepath.Join(task.Dir, "newest"), newest: map[string]uint64{}}
	server := Server(history.NewChildRecorder(out, task.Begin, 0), f.load, f.store)
	go func() {
		_, _ = io.Copy(io.Discard, in) // an error also means stop
		_ = server.Close()
	}()
	if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("resource: %w", err)
	}
	return nil
}

// Server returns a resource that records its decisions in r. load and store persist the newest
// fences, as in [hawser.Guard]. The resource never calls them concurrently.
func Server(r *history.Recorder, load func(string) (uint64, error), store func(string, uint64) error) *http.Server {
	return &http.Server{Handler: &resource{guard: hawser.Guard{Load: load, Store: store}, recorder: r}, ReadHeaderTimeout: time.Minute}
}

// resource is an HTTP handler that accepts or refuses writes by their fencing tokens, one write at
// a time.
type resource struct {
	recorder *history.Recorder

	mu    sync.Mutex
	guard hawser.Guard
}

// ServeHTTP implements http.Handler.
func (r *resource) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	var wr WriteRequest
	if err := json.NewDecoder(req.Body).Decode(&wr); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	switch err := r.apply(wr); {
	case errors.Is(err, hawser.ErrFenced):
		http.Error(w, err.Error(), http.StatusConflict)
	case err != nil:
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
}

// apply accepts or refuses a write, and records the decision before it handles the next write.
func (r *resource) apply(wr WriteRequest) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	err := r.guard.Check(wr.Fence)
	_, number := hawser.SplitToken(wr.Fence.Token)
	op := history.Op{Client: wr.Client, Kind: history.Decision, Agent: wr.Lock, Epoch: number, Value: wr.Value, Outcome: history.OK}
	if err != nil {
		op.Outcome, op.Error = history.Failed, err.Error()
	}
	r.recorder.Record(op)
	return err
}

// file persists the newest fences.
type file struct {
	path   string
	newest map[string]uint64
}

func (f *file) load(resource string) (uint64, error) {
	text, err := os.ReadFile(f.path)
	if errors.Is(err, os.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	err = json.Unmarshal(text, &f.newest)
	return f.newest[resource], err
}

func (f *file) store(resource string, token uint64) error {
	f.newest[resource] = token
	text, err := json.Marshal(f.newest)
	if err != nil {
		return err
	}
	if err := os.WriteFile(f.path+".new", text, 0o600); err != nil {
		return err
	}
	return os.Rename(f.path+".new", f.path)
}

// Client writes to a resource. It is safe for concurrent use.
type Client struct{ http *http.Client }

// Dial returns a client that reaches the resource through connect.
func Dial(connect func(context.Context) (net.Conn, error)) *Client {
	return &Client{&http.Client{Transport: &http.Transport{
		DialContext:       func(ctx context.Context, _, _ string) (net.Conn, error) { return connect(ctx) },
		DisableKeepAlives: true,
	}}}
}

// Write sends a write. The error matches hawser.ErrFenced if the resource refused it. After any
// other error, the write may have been accepted.
func (c *Client) Write(ctx context.Context, wr WriteRequest) error {
	text, err := json.Marshal(wr)
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://resource/", bytes.NewReader(text))
	if err != nil {
		return err
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return fmt.Errorf("write to the resource: %w", err)
	}
	defer func() { _ = resp.Body.Close() }()
	why, err := io.ReadAll(resp.Body)
	switch {
	case err != nil:
		return fmt.Errorf("write to the resource: %w", err)
	case resp.StatusCode == http.StatusOK:
		return nil
	case resp.StatusCode == http.StatusConflict:
		return fmt.Errorf("write to the resource: %w: %s", hawser.ErrFenced, bytes.TrimSpace(why))
	}
	return fmt.Errorf("write to the resource: %s: %s", resp.Status, bytes.TrimSpace(why))
}
