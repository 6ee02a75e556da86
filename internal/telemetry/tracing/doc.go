// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package tracing joins the spans that clients and nodes make of one call into one trace of
// OpenTelemetry.
//
// The context of a trace travels in the metadata of gRPC, in the form of the W3C. A node makes a
// span only if the caller records a trace. Other calls cost one look at their metadata.
package tracing
