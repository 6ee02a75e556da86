// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package wire converts between the root package's types and the API's protobuf messages, including
// errors and gRPC statuses. It also defines the gRPC metadata of calls.
//
// Clients and servers use the same tables, so an error from a node arrives as the same typed error.
// A status without a [hawserv1.ErrorDetail] comes from the transport, not from Hawser, and leaves
// it unknown whether a mutating call was executed. [Detailed] distinguishes the two.
package wire
