// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package hawsertest_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/call"
	"github.com/hawserdb/hawser/hawsertest"
)

// A payment is retried if the bank refused the connection, but not if the response was lost.
func ExampleFlaky() {
	payments := 0
	bank := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { payments++ }))
	defer bank.Close()

	flaky := &hawsertest.Flaky{}
	policy, err := call.New(call.Config{Delay: time.Millisecond})
	if err != nil {
		panic(err)
	}
	client := &http.Client{Transport: policy.Transport(flaky.Transport(nil))}

	pay := func() {
		resp, err := client.Post(bank.URL, "text/plain", nil)
		if err == nil {
			err = resp.Body.Close()
		}
		fmt.Println("paid:", err == nil, "- the bank has done:", payments)
	}
	flaky.Next(hawsertest.Away, hawsertest.Away)
	pay()
	flaky.Next(hawsertest.Broken)
	pay()
	// Output:
	// paid: true - the bank has done: 1
	// paid: false - the bank has done: 2
}

// An agent saves while the cluster's leader is unresponsive.
func ExampleCluster_Freeze() {
	cluster, stop := hawsertest.StartExampleCluster(3) // in a test: StartCluster(t, 3)
	defer stop()
	notes := cluster.Client().Agent("crew/notes")

	frozen := cluster.FreezeLeader()
	version, err := notes.Save(context.Background(), []byte("written meanwhile"))
	fmt.Println("saved version", version.Number, err)

	cluster.Mend()
	cluster.AwaitReady(frozen)
	// Output: saved version 1 <nil>
}

// A partitioned node fails a read instead of returning stale data.
func ExampleCluster_CutOff() {
	cluster, stop := hawsertest.StartExampleCluster(3)
	defer stop()
	notes := cluster.Client().Agent("crew/notes")
	if _, err := notes.Save(context.Background(), []byte("one")); err != nil {
		panic(err)
	}

	cut := cluster.Leader()
	cluster.CutOff(cut)
	if _, err := notes.Save(context.Background(), []byte("two")); err != nil { // the majority commits the save
		panic(err)
	}
	alone, err := client.Dial(client.Config{Endpoints: []string{cluster.Endpoint(cut)}, RequestTimeout: 2 * time.Second})
	if err != nil {
		panic(err)
	}
	defer func() { _ = alone.Close() }()
	_, err = alone.Agent("crew/notes").Restore(context.Background())
	fmt.Println("unavailable:", errors.Is(err, hawser.ErrUnavailable) || errors.Is(err, context.DeadlineExceeded))

	cluster.Mend()
	notes = alone.Agent("crew/notes")
	cluster.AwaitReady(cut)
	newest, err := notes.Restore(context.Background())
	fmt.Printf("mended: %s %v\n", newest.State, err)
	// Output:
	// unavailable: true
	// mended: two <nil>
}
