// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package hawser

// MaxLimited is the maximum number of identities and namespaces that may have limits.
const MaxLimited = 1_000

// Limits restricts the resources that an identity, or the callers of a namespace, may use. A zero
// field means no limit.
type Limits struct {
	// Bytes, Agents and Versions are storage quotas: the total size of all versions, as
	// Agent.StoredSize counts it, the number of agents, and the total number of versions. They
	// apply only to namespaces.
	Bytes, Agents, Versions uint64
	// Requests and Traffic limit the calls and the bytes (in both directions) per second on each
	// node. Streams limits the open streams on each node.
	Requests, Traffic, Streams uint64
	// Saves limits each agent's saves per second across the cluster. Votes in transactions do not
	// count. This limit requires feature level 3.
	Saves uint64
}

// StoresLess reports whether l sets a storage quota.
func (l Limits) StoresLess() bool { return l.Bytes|l.Agents|l.Versions != 0 }
