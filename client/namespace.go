// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"iter"
	"time"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

// NamespaceSize counts the agents, versions and bytes of a namespace.
type NamespaceSize struct {
	Namespace string
	// Agents, Versions and StoredSize are totals over the live agents.
	Agents, Versions uint64
	StoredSize       int64
	// DeletedSize is the number of bytes stored for deleted agents that [Agent.Undelete] can
	// restore.
	DeletedSize int64
	// CountedAt is up to a minute old in a cluster with more than 10,000 agents. It is zero if the size
	// is unknown: the caller may not read the whole namespace, or the node is of an older release.
	CountedAt time.Time
}

// NamespaceSizes is [Client.Namespaces] with sizes. It also lists a namespace that has only deleted agents.
func (c *Client) NamespaceSizes(ctx context.Context, opts ...ListOption) iter.Seq2[NamespaceSize, error] {
	o := listOptions(opts)
	return list(o, func(limit uint32, token string) ([]NamespaceSize, string, error) {
		req := &hawserv1.NamespacesRequest{Limit: limit, PageToken: token, Read: o.proto(), Sizes: true}
		resp, err := hawserv1.NewStateClient(c.read("namespaces", "", o)).Namespaces(ctx, req)
		return convert(resp.GetNamespaces(), func(m *hawserv1.NamespaceInfo) NamespaceSize {
			size := m.GetSize()
			if size == nil {
				return NamespaceSize{Namespace: m.GetName()}
			}
			return NamespaceSize{
				Namespace: m.GetName(), Agents: size.GetAgents(), Versions: size.GetVersions(),
				StoredSize: int64(size.GetStoredSize()), DeletedSize: int64(size.GetDeletedSize()), CountedAt: size.GetCountedAt().AsTime(),
			}
		}), resp.GetNextPageToken(), err
	})
}
