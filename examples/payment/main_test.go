// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil/aged"
)

// processVariable makes the test binary run the example instead of the tests.
const processVariable = "PAYMENT_PROCESS"

func TestMain(m *testing.M) {
	if os.Getenv(processVariable) != "" {
		main()
		return
	}
	os.Exit(m.Run())
}

// Claim: the bank pays only once if the agent dies after the call but before it records the result.
// With the policy ask, the bank sees one request however often the agent restarts, and resolving
// the effect lets the agent resume. With the policy retry, the bank sees a second request with the
// same key, and does not pay again.
func TestPayment_DiesAfterTheCall(t *testing.T) {
	cluster := hawsertest.StartCluster(t, 1)
	b := &bank{receipts: map[string]string{}}
	server := httptest.NewServer(b)
	defer server.Close()
	buy := func(args ...string) (string, error) {
		cmd := exec.CommandContext(t.Context(), os.Args[0], append([]string{"buy"}, args...)...)
		cmd.Env = append(os.Environ(), processVariable+"=1", "HAWSER_ENDPOINTS="+cluster.Endpoint(0), "BANK_URL="+server.URL)
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	expect := func(when string, requests, payments int) {
		t.Helper()
		b.mu.Lock()
		defer b.mu.Unlock()
		if b.requests != requests || len(b.receipts) != payments {
			t.Errorf("%s: the bank saw %d requests and made %d payments, want %d and %d", when, b.requests, len(b.receipts), requests, payments)
		}
	}
	if out, err := buy("order-1", "--ask", "--die"); err == nil || !strings.Contains(out, "paid, now crashing") {
		t.Fatalf("%v: %s", err, out)
	}
	for range 2 {
		if out, err := buy("order-1", "--ask"); err == nil || strings.Contains(out, "saved") {
			t.Fatalf("it went on: %s", out)
		}
	}
	expect("nobody knows", 1, 1)
	found := client.Resolution{State: hawser.EffectDone, Result: []byte("receipt 1"), Reason: "found at the bank"}
	if _, err := cluster.Client().Agent("buyer").ResolveEffect(t.Context(), "pay order-1", found); err != nil {
		t.Fatal(err)
	}
	if out, err := buy("order-1", "--ask"); err != nil || !strings.Contains(out, aged.Expand("order-1: receipt 1, saved as version <v1>")) {
		t.Errorf("%v: %s", err, out)
	}
	expect("resolved", 1, 1)

	if out, err := buy("order-2", "--die"); err == nil {
		t.Fatalf("it lives: %s", out)
	}
	if out, err := buy("order-2"); err != nil || !strings.Contains(out, aged.Expand("order-2: receipt 2, saved as version <v2>")) {
		t.Errorf("%v: %s", err, out)
	}
	expect("retried", 3, 2)
}
