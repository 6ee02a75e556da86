// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package tracing adds a client's calls to OpenTelemetry traces:
//
//	c, err := client.Dial(client.Config{DialOptions: tracing.DialOptions(otel.GetTracerProvider())})
//
// Each attempt of a call is a child of the span in the caller's context, so a retried
// call has several spans. Nodes that export traces (hawser server --trace-to) add their
// own spans.
package tracing

import (
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"

	"github.com/hawserdb/hawser/internal/telemetry/tracing"
)

// DialOptions returns the options for [github.com/hawserdb/hawser/client.Config].DialOptions. A
// call is traced if its context has a recording span.
func DialOptions(provider trace.TracerProvider) []grpc.DialOption {
	t := tracing.New(provider)
	return []grpc.DialOption{grpc.WithChainUnaryInterceptor(t.Call), grpc.WithChainStreamInterceptor(t.CallStream)}
}
