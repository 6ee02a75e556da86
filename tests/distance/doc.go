// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package distance counts the round trips of concurrent and large calls between distant nodes.
//
// Its tests run in virtual time, so a busy machine does not change the counts. The CPU takes no time. A
// stream carries 2 MiB per round trip and has no slow start, so large saves look better than they are.
// "make bench-delays RTT=150ms" measures with real TCP.
package distance
