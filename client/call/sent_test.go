// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package call_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser/client/call"
)

var errRefused = &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}

// Claim: a refused connection does not prove that the call was not executed. If the client followed
// a redirect, the earlier request was.
func TestDo_RefusedAfterRedirection(t *testing.T) {
	var paid atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		paid.Add(1)
		http.Redirect(w, r, "http://receipts.invalid/1", http.StatusSeeOther)
	}))
	defer server.Close()
	transport := &http.Transport{DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
		if address != server.Listener.Addr().String() {
			return nil, errRefused
		}
		return new(net.Dialer).DialContext(ctx, network, address)
	}}
	defer transport.CloseIdleConnections()
	c := &http.Client{Transport: transport}
	_, err := call.Do(t.Context(), policy(t, quick), "bank", func(context.Context) (int, error) {
		resp, err := c.Post(server.URL, "", http.NoBody)
		if err == nil {
			_ = resp.Body.Close()
		}
		return 0, err
	})
	if paid.Load() != 1 || !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("paid %d times, %v", paid.Load(), err)
	}
}

// Claim: Classify classifies every error that is unmarked and not a timeout, including refused
// connections.
func TestConfig_ClassifyRefused(t *testing.T) {
	for _, class := range []call.Class{call.ClassPermanent, call.ClassTransient} {
		p := policy(t, quick, func(c *call.Config) { c.Classify = func(error) call.Class { return class } })
		if got := p.Class(fmt.Errorf("ask: %w", errRefused)); got != class {
			t.Errorf("%v, want %v", got, class)
		}
	}
}

// Claim: a target that has a Delay of its own keeps the policy's MaxDelay.
func TestConfig_TargetMaxDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := policy(t, func(c *call.Config) {
			c.Attempts, c.MaxDelay, c.Failures, c.Rate, c.RetryShare = 8, 2*time.Second, 100, -1, 10
			c.Targets = map[string]call.Config{"model": {Delay: time.Second}}
		})
		began := time.Now()
		_, _ = call.Do(t.Context(), p, "model", func(context.Context) (int, error) { return 0, call.Transient(errBroken) })
		if took := time.Since(began); took > 14*time.Second {
			t.Errorf("seven pauses of at most 2 s took %v", took)
		}
	})
}
