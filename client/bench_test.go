// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client_test

import (
	"fmt"
	"testing"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/testutil/fakecluster"
)

// Measures the cost of the client and gRPC when one agent saves small changes to the in-memory
// cluster.
func BenchmarkSave(b *testing.B) {
	for _, size := range []int{1 << 10, 250 << 10} {
		b.Run(fmt.Sprintf("%dKiB", size>>10), func(b *testing.B) {
			cluster := fakecluster.Start(b, 1)
			c, err := client.Dial(client.Config{Endpoints: cluster.Endpoints(), DialOptions: cluster.DialOptions()})
			if err != nil {
				b.Fatal(err)
			}
			defer func() { _ = c.Close() }()
			a := c.Agent("a")
			state := text(size)
			b.ReportAllocs()
			b.SetBytes(int64(size))
			for n := 0; b.Loop(); n++ {
				copy(state[(n*7919)%(size-16):], fmt.Sprintf("step %9d", n))
				if _, err := a.Save(b.Context(), state); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// One agent repeatedly restores the same small state, which the client has cached.
func BenchmarkRestore(b *testing.B) {
	cluster := fakecluster.Start(b, 1)
	c, err := client.Dial(client.Config{Endpoints: cluster.Endpoints(), DialOptions: cluster.DialOptions()})
	if err != nil {
		b.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	a := c.Agent("a")
	if _, err := a.Save(b.Context(), text(1<<10)); err != nil {
		b.Fatal(err)
	}
	b.ReportAllocs()
	for b.Loop() {
		if _, err := a.Restore(b.Context()); err != nil {
			b.Fatal(err)
		}
	}
}

// text returns n bytes that compress about as well as real agent states.
func text(n int) []byte {
	var state []byte
	for i := 0; len(state) < n; i++ {
		state = fmt.Appendf(state, `{"step":%d,"role":"tool","content":"result %x of the call"}`, i, i*i*7919)
	}
	return state[:n]
}
