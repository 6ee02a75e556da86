// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package tracing links the client and node spans of a call into one OpenTelemetry trace.
//
// The trace context is sent in gRPC metadata, in W3C format. A node creates a span only if the
// caller's trace is sampled. Untraced calls cost one metadata lookup.
package tracing
