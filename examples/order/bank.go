// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"sync"
	"time"

	"github.com/hawserdb/hawser/client/call"
)

// maxReceipt limits the size of a bank's response.
const maxReceipt = 1 << 10

// bank charges once for each idempotency key, as payment services do. It counts its requests.
type bank struct {
	mu       sync.Mutex
	receipts map[string]string // receipt by idempotency key; mu guards this and the fields below
	asked    map[string]int    // number of requests, by idempotency key
	charged  map[string]int    // number of charges, by order
	takes    time.Duration     // response time
}

func newBank() *bank {
	return &bank{receipts: map[string]string{}, asked: map[string]int{}, charged: map[string]int{}}
}

func (b *bank) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	time.Sleep(b.takes)
	key := r.Header.Get("Idempotency-Key")
	b.mu.Lock()
	defer b.mu.Unlock()
	b.asked[key]++
	if b.receipts[key] == "" {
		b.charged[r.FormValue("order")]++
		b.receipts[key] = fmt.Sprintf("receipt %d", len(b.receipts)+1)
	}
	_, _ = io.WriteString(w, b.receipts[key])
}

// openBank starts a bank in this process. done prints a summary of its charges.
func openBank() (address string, done func(), err error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", nil, err
	}
	b := newBank()
	b.takes = 300 * time.Millisecond
	server := &http.Server{Handler: b, ReadHeaderTimeout: time.Second}
	served := make(chan struct{})
	go func() {
		defer close(served)
		_ = server.Serve(listener) // serves until done closes the server
	}()
	return "http://" + listener.Addr().String(), func() {
		_ = server.Close()
		<-served
		asked := 0
		for _, n := range b.asked {
			asked += n
		}
		fmt.Printf("the bank received %d requests, and charged %d orders\n", asked, len(b.charged))
	}, nil
}

// bankAt returns a client for the bank at address. If a call gets no response, the caller cannot
// know whether the bank has charged the order.
func bankAt(address string) func(ctx context.Context, key string, o order) (string, error) {
	policy, err := call.New(call.Config{})
	if err != nil {
		panic(err) // the defaults are valid
	}
	c := &http.Client{Transport: policy.Transport(nil)}
	return func(ctx context.Context, key string, o order) (string, error) {
		query := url.Values{"order": {o.ID}, "amount": {strconv.Itoa(o.Price)}}
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, address+"?"+query.Encode(), http.NoBody)
		if err != nil {
			return "", err
		}
		req.Header.Set("Idempotency-Key", key)
		resp, err := c.Do(req)
		if err != nil {
			return "", err
		}
		defer func() { _ = resp.Body.Close() }()
		receipt, err := io.ReadAll(io.LimitReader(resp.Body, maxReceipt))
		if err == nil && resp.StatusCode != http.StatusOK {
			err = fmt.Errorf("the bank returned %s: %.200s", resp.Status, receipt)
		}
		return string(receipt), err
	}
}
