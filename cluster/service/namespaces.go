// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm/history"
)

// Namespaces implements hawserv1.StateServer.
func (s *Service) Namespaces(ctx context.Context, r *hawserv1.NamespacesRequest) (*hawserv1.NamespacesResponse, error) {
	return query(ctx, s, r.GetRead(), func(q reader) (*hawserv1.NamespacesResponse, error) {
		find := q.Namespaces
		if r.GetSizes() {
			find = q.StoringNamespaces
		}
		items, next, err := pageOf(page{kind: pageNamespaces, generation: q.Info().Generation}, r.GetPageToken(), r.GetLimit(), find,
			func(name string) *hawserv1.NamespaceInfo { return &hawserv1.NamespaceInfo{Name: name} }, func(name string) string { return name })
		if err != nil {
			return nil, err
		}
		for _, item := range items {
			if !r.GetSizes() || !slices.Contains(q.node.Access.Parts(ctx, item.GetName(), ""), "") {
				continue
			}
			size, at, err := s.sizes.of(ctx, item.GetName(), q.Info().Agents, q.node.Now(), q.Size)
			if err != nil {
				return nil, err
			}
			item.Size = &hawserv1.NamespaceSize{
				Agents: size.Agents, Versions: size.Versions, StoredSize: size.Stored, DeletedSize: size.Deleted, CountedAt: timestamppb.New(at),
			}
		}
		return &hawserv1.NamespacesResponse{Header: q.header, Namespaces: items, NextPageToken: next}, nil
	})
}

const (
	// A node caches the size of a namespace for up to sizeCacheTTL in two cases: the cluster has
	// more than exactAgents agents, or the namespace has more than exactAgents agents including its
	// deleted ones.
	exactAgents  = 10_000
	sizeCacheTTL = time.Minute
	// maxSizes is the maximum number of cached sizes.
	maxSizes = 100_000
)

// sizeCache caches the sizes of namespaces, because counting reads a record for every agent.
type sizeCache struct {
	// mu guards the fields below.
	mu     sync.Mutex
	cached map[string]cachedSize
	since  time.Time // when the cache was last cleared
	// counting is closed when the current count ends, and is nil between counts. Only one count
	// runs at a time.
	counting chan struct{}
}

type cachedSize struct {
	size history.Size
	at   time.Time
}

// of returns the size of a namespace and when it was counted. agents is the number of agents in the
// cluster, and now is the cluster time.
func (s *sizeCache) of(
	ctx context.Context, namespace string, agents uint64, now time.Time, count func(namespace string) (history.Size, error),
) (history.Size, time.Time, error) {
	if c, ok, err := s.await(ctx, namespace); ok || err != nil {
		return c.size, c.at, err
	}
	defer s.endCount() // deferred, so that a recovered panic does not block later counts
	size, err := count(namespace)
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil && max(agents, size.Agents+size.Trashed) > exactAgents && len(s.cached) < maxSizes {
		s.cached[namespace] = cachedSize{size, now}
	}
	return size, now, err
}

// endCount ends the current count of a namespace's size, so that the next caller can start a count.
func (s *sizeCache) endCount() {
	s.mu.Lock()
	defer s.mu.Unlock()
	close(s.counting)
	s.counting = nil
}

// await returns the cached size of a namespace. If no size is cached, await waits until no other
// goroutine is counting a namespace, and then returns false. The caller may then count the
// namespace itself.
func (s *sizeCache) await(ctx context.Context, namespace string) (c cachedSize, ok bool, err error) {
	for ctx.Err() == nil {
		s.mu.Lock()
		if s.cached == nil || time.Since(s.since) >= sizeCacheTTL {
			s.cached, s.since = map[string]cachedSize{}, time.Now()
		}
		c, ok = s.cached[namespace]
		other := s.counting
		if !ok && other == nil {
			s.counting = make(chan struct{})
		}
		s.mu.Unlock()
		if ok || other == nil {
			return c, ok, nil
		}
		select {
		case <-other:
		case <-ctx.Done():
		}
	}
	return cachedSize{}, false, ctx.Err()
}
