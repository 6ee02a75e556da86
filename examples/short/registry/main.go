// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Registry runs an instance of a service if its argument is "serve". Otherwise it calls the
// service. The caller gets its answers while instances die or freeze.
package main

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
	"time"

	"github.com/hawserdb/hawser/client/call"
	"github.com/hawserdb/hawser/client/registry"
	"github.com/hawserdb/hawser/examples/short/internal/demo"
)

func main() {
	ctx, c := context.Background(), demo.Dial()
	if slices.Contains(os.Args, "serve") {
		port, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
		demo.Check(err)
		answer := func(w http.ResponseWriter, _ *http.Request) { _, _ = fmt.Fprint(w, os.Getpid()) }
		server := http.Server{Handler: http.HandlerFunc(answer), ReadTimeout: time.Minute}
		go func() { demo.Check(server.Serve(port)) }()
		demo.Check(registry.Register(ctx, c, registry.Registration{Service: "search", Address: port.Addr().String()}))
		return
	}

	instances, err := registry.Open(ctx, c, "search")
	demo.Check(err)
	policy, err := call.New(call.Config{})
	demo.Check(err)
	ask := func(ctx context.Context, i registry.Instance) (string, error) {
		return demo.Get(ctx, "http://"+i.Address)
	}
	for range time.Tick(100 * time.Millisecond) {
		const idempotent = true
		answer, err := registry.Do(ctx, instances, policy, registry.Anyone, idempotent, ask)
		demo.Check(err)
		fmt.Println("answer from", answer)
	}
}
