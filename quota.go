// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package hawser

// MaxLimited is how many identities and namespaces may have limits.
const MaxLimited = 1_000

// Limits bound what an identity or the callers of a namespace may use. 0 is no limit.
type Limits struct {
	// Bytes, Agents and Versions bound what is stored: the bytes of versions as Agent.StoredSize
	// counts them, how many agents there are, and how many versions they have together. Only a
	// namespace has such limits.
	Bytes, Agents, Versions uint64
	// Requests and Traffic are how many calls, and bytes in both directions, each node takes
	// in a second. Streams is how many streams each node has open.
	Requests, Traffic, Streams uint64
	// Saves is how many saves a second each agent may make, in the whole cluster. Votes in
	// transactions do not count. The limit needs feature level 3.
	Saves uint64
}

// StoresLess reports whether l bounds what is stored.
func (l Limits) StoresLess() bool { return l.Bytes|l.Agents|l.Versions != 0 }
