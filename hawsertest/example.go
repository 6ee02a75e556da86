// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package hawsertest

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"testing"

	"github.com/hawserdb/hawser/internal/testutil/aged"
)

// StartExample starts a single-node cluster for an example function. An example has no test to
// fail, so errors cause a panic. Call stop to shut the cluster down.
func StartExample() (endpoint string, stop func()) {
	cluster, stop := StartExampleCluster(1, WithConfig(fastElection))
	return cluster.Endpoint(0), stop
}

// StartExampleCluster is StartExample with a cluster of n nodes.
func StartExampleCluster(n int, options ...Option) (c *Cluster, stop func()) {
	t := &exampleTB{}
	aged.Exempt(t, "an example prints the numbers of a new cluster")
	return StartCluster(t, n, options...), func() {
		for _, f := range slices.Backward(t.cleanups) {
			f()
		}
	}
}

// exampleTB implements testing.TB for example functions.
type exampleTB struct {
	testing.TB

	cleanups []func()
}

func (e *exampleTB) Helper()                           {}
func (e *exampleTB) Name() string                      { return "Example" }
func (e *exampleTB) Failed() bool                      { return false }
func (e *exampleTB) Log(...any)                        {}
func (e *exampleTB) Logf(string, ...any)               {}
func (e *exampleTB) Cleanup(f func())                  { e.cleanups = append(e.cleanups, f) }
func (e *exampleTB) Fatal(args ...any)                 { panic(fmt.Sprint(args...)) }
func (e *exampleTB) Error(args ...any)                 { panic(fmt.Sprint(args...)) }
func (e *exampleTB) Fatalf(format string, args ...any) { panic(fmt.Sprintf(format, args...)) }
func (e *exampleTB) Errorf(format string, args ...any) { panic(fmt.Sprintf(format, args...)) }
func (e *exampleTB) Output() io.Writer                 { return io.Discard }
func (e *exampleTB) Context() context.Context          { return context.Background() }

func (e *exampleTB) TempDir() string {
	dir, err := os.MkdirTemp("", "hawser-example")
	if err != nil {
		panic(err)
	}
	e.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}
