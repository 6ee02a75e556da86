// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
)

// Claim: the error for unreachable endpoints names them, suggests what to check, and has exit code
// 5.
func TestUnavailable_NamesTheEndpoints(t *testing.T) {
	for _, words := range []string{"state show a", "cluster status", "agent list", "state save a -f -"} {
		args := append(strings.Fields(words), "--endpoints", "127.0.0.1:1,127.0.0.1:2", "--timeout", "200ms")
		got := command(t, nil, args...)
		if got.Code != cmdutil.ExitUnavailable || !strings.Contains(got.Stderr, "127.0.0.1:1, 127.0.0.1:2") || !strings.Contains(got.Stderr, "HAWSER_ENDPOINTS") {
			t.Errorf("%s: code %d, stderr %q", words, got.Code, got.Stderr)
		}
	}
}

// Claim: invalid arguments are rejected with exit code 2 before any request is sent.
func TestInvalidArguments(t *testing.T) {
	id := hawser.RequestID{Kind: hawser.RequestSave, Agent: hawser.AgentID{Namespace: "default", Name: "other"}}.String()
	for _, test := range []struct{ words, text string }{
		{"state show a//b", "empty segment"},
		{"state show a --namespace UPPER", "namespace"},
		{"state show a --endpoints nonsense", "host:port"},
		{"state show a --endpoints ,", "contains no address"},
		{"state show a --timeout -1s", "must be positive"},
		{"state save a -f - --label novalue", "KEY=VALUE"},
		{"state save a -f - --request-id x", "request id"},
		{"state save a -f - --request-id " + id, "default/other"},
		{"state save a -f - --overwrite --expect-version 3", "mutually exclusive"},
		{"agent delete a --expect-version 0", "--expect-version 0: must be at least 1"},
		{"agent list ../x", "agent name"},
		{"state versions a --limit -1", "negative"},
		{"state restore a -o json", "-f FILE"},
		{"bench save --clients 0", "--clients 0"},
		{"bench save --size 99999999", "--size"},
		{"bench save --duration 2h", "--duration"},
		{"bench failover --clients 0", "--clients 0"},
		{"bench restore --clients 4 --agents 2", "--agents 2"},
		{"dev --nodes 7", "7 nodes"},
		{"dev --base-port 80", "base port 80"},
		{"demo --steps 1", "at least 2"},
		{"completion tcsh", "bash, zsh or fish"},
		{"server --log-level loud", "--log-level"},
		{"server --log-format xml", "--log-format"},
	} {
		got := command(t, nil, strings.Fields(test.words)...)
		if got.Code != cmdutil.ExitUsage || !strings.Contains(got.Stderr, test.text) {
			t.Errorf("hawser %s: code %d, stderr %q; want %q", test.words, got.Code, got.Stderr, test.text)
		}
	}
}

// Claim: the first signal cancels the context, and the second exits the process.
func TestInterruptible_SecondSignalExits(t *testing.T) {
	exits := make(chan int, 1)
	ctx, stop := interruptible(t.Context(), func(code int) { exits <- code })
	defer stop()
	self, err := os.FindProcess(os.Getpid())
	if err != nil {
		t.Fatal(err)
	}
	if err := self.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	select {
	case <-ctx.Done():
	case <-time.After(30 * time.Second):
		t.Fatal("the context goes on after the first signal")
	}
	select {
	case code := <-exits:
		t.Fatalf("exited with %d after the first signal", code)
	default:
	}
	if err := self.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	select {
	case code := <-exits:
		if code != cmdutil.ExitInterrupted {
			t.Errorf("exit code %d", code)
		}
	case <-time.After(30 * time.Second):
		t.Fatal("no exit after the second signal")
	}
}
