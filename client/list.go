// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"iter"
	"slices"
	"strconv"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// Versions lists the agent's versions, newest first, a page at a time; each
// page is a call of its own and a consistent view, the whole list is not. An
// error ends it.
func (a *Agent) Versions(ctx context.Context, opts ...ListOption) iter.Seq2[hawser.Version, error] {
	if a.err != nil {
		return failed[hawser.Version](a.err)
	}
	o := listOptions(opts)
	return list(o, func(limit uint32, token string) ([]hawser.Version, string, error) {
		req := &hawserv1.VersionsRequest{Agent: wire.AgentToProto(a.id), Limit: limit, PageToken: token, Read: o.proto(), Labels: o.labels, Before: o.before}
		resp, err := hawserv1.NewStateClient(a.client.read("versions", a.id.String(), o)).Versions(ctx, req)
		versions := slices.DeleteFunc(convert(resp.GetVersions(), wire.VersionFromProto), func(v hawser.Version) bool {
			return !o.wants(v.Labels) || o.before != 0 && v.Number >= o.before // nodes of 4d792ae send all
		})
		return versions, resp.GetNextPageToken(), err
	})
}

// wants reports whether labels are what [HasLabel] asks for.
func (o readOptions) wants(labels map[string]string) bool {
	for key, value := range o.labels {
		if has, ok := labels[key]; !ok || has != value {
			return false
		}
	}
	return true
}

// Heads returns the numbers of the newest versions of up to 1,000 agents at one revision,
// in the order of the agents, and 0 for one that has no version. With [AtVersion] their
// states can be restored as they were then, unless retention has removed one since.
//
// Errors: hawser.ErrUnimplemented from nodes of 4d792ae.
func (c *Client) Heads(ctx context.Context, agents []hawser.AgentID, opts ...ReadOption) ([]uint64, hawser.Revision, error) {
	var o readOptions
	for _, opt := range opts {
		opt.applyList(&o)
	}
	req := &hawserv1.HeadsRequest{Agents: make([]*hawserv1.Agent, len(agents)), Read: o.proto()}
	for i, id := range agents {
		req.Agents[i] = wire.AgentToProto(id)
	}
	resp, err := hawserv1.NewStateClient(c.read("heads", fmt.Sprintf("%d agents", len(agents)), o)).Heads(ctx, req)
	if err != nil {
		return nil, 0, err
	}
	if len(resp.GetVersions()) != len(agents) {
		return nil, 0, &hawser.Error{Code: hawser.CodeInternal, Op: "heads", Msg: fmt.Sprintf("the node answered for %d agents of %d", len(resp.GetVersions()), len(agents))}
	}
	return resp.GetVersions(), hawser.Revision(resp.GetHeader().GetRevision()), nil
}

// Agents lists the agents of the client's namespace by name: all of them, or
// those whose names start with the segments of prefix ("crew" finds crew and
// crew/a, not crewman). It pages as [Agent.Versions] does.
func (c *Client) Agents(ctx context.Context, prefix string, opts ...ListOption) iter.Seq2[hawser.Agent, error] {
	prefix, err := hawser.NewPrefix(prefix)
	if err != nil {
		return failed[hawser.Agent](err)
	}
	return c.agentsOf(ctx, c.cfg.Namespace, prefix, listOptions(opts))
}

// Namespaces lists the namespaces that have agents, by name. It pages as
// [Agent.Versions] does. Nodes of 4d792ae answer with hawser.ErrUnimplemented.
func (c *Client) Namespaces(ctx context.Context, opts ...ListOption) iter.Seq2[string, error] {
	return c.namespaces(ctx, listOptions(opts))
}

func (c *Client) namespaces(ctx context.Context, o readOptions) iter.Seq2[string, error] {
	return list(o, func(limit uint32, token string) ([]string, string, error) {
		req := &hawserv1.NamespacesRequest{Limit: limit, PageToken: token, Read: o.proto()}
		resp, err := hawserv1.NewStateClient(c.read("namespaces", "", o)).Namespaces(ctx, req)
		return convert(resp.GetNamespaces(), (*hawserv1.NamespaceInfo).GetName), resp.GetNextPageToken(), err
	})
}

// AllAgents is [Client.Agents] for all namespaces, one after the other.
func (c *Client) AllAgents(ctx context.Context, prefix string, opts ...ListOption) iter.Seq2[hawser.Agent, error] {
	prefix, err := hawser.NewPrefix(prefix)
	if err != nil {
		return failed[hawser.Agent](err)
	}
	o := listOptions(opts)
	return func(yield func(hawser.Agent, error) bool) {
		o.rest = nil
		every, n := o, 0
		every.limit = 0
		for namespace, err := range c.namespaces(ctx, every) {
			if err != nil {
				yield(hawser.Agent{}, err)
				return
			}
			for a, err := range c.agentsOf(ctx, namespace, prefix, o) {
				if n++; !yield(a, err) || err != nil || n == o.limit {
					return
				}
			}
		}
	}
}

func (c *Client) agentsOf(ctx context.Context, namespace, prefix string, o readOptions) iter.Seq2[hawser.Agent, error] {
	return list(o, func(limit uint32, token string) ([]hawser.Agent, string, error) {
		req := &hawserv1.AgentsRequest{Namespace: namespace, Prefix: prefix, Limit: limit, PageToken: token, Read: o.proto()}
		resp, err := hawserv1.NewStateClient(c.read("agents", prefix, o)).Agents(ctx, req)
		return convert(resp.GetAgents(), wire.AgentInfoFromProto), resp.GetNextPageToken(), err
	})
}

func listOptions(opts []ListOption) readOptions {
	var o readOptions
	for _, opt := range opts {
		opt.applyList(&o)
	}
	return o
}

// page fetches up to limit items from token on, and the token of the next.
type page[T any] func(limit uint32, token string) (items []T, next string, err error)

// list yields the items of all pages, at most o.limit of them unless that is 0. Pages after the first are
// the largest possible: whoever goes on mostly wants all.
func list[T any](o readOptions, fetch page[T]) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		var none T
		left, token := o.limit, ""
		if o.rest != nil {
			token = *o.rest
		}
		for size := hawser.DefaultPage; ; size = hawser.MaxPage {
			if o.limit > 0 {
				size = min(left, hawser.MaxPage)
			}
			items, next, err := fetch(uint32(size), token)
			if err != nil {
				yield(none, err)
				return
			}
			for _, item := range items {
				if !yield(item, nil) {
					return
				}
			}
			if o.rest != nil {
				*o.rest = next
			}
			if next != "" && o.looked != nil && !o.looked(pageEnd(next)) {
				return
			}
			if left -= len(items); next == "" || o.limit > 0 && left <= 0 {
				return
			}
			if next == token {
				yield(none, &hawser.Error{Code: hawser.CodeInternal, Op: "list", Msg: "the node's pages do not advance"})
				return
			}
			token = next
		}
	}
}

// advance is for pages that go by sequence numbers. It moves after to last, and returns the token of the next page.
func advance(after *uint64, last uint64, more bool) string {
	if *after = max(*after, last); !more {
		return ""
	}
	return strconv.FormatUint(last, 10)
}

// pageEnd returns the name after which a page token resumes, "" for a token of another format than
// that in cluster/service/page.go.
func pageEnd(token string) string {
	b, err := base64.RawURLEncoding.DecodeString(token)
	if err != nil || len(b) < 2 || b[0] != 1 {
		return ""
	}
	if _, n := binary.Uvarint(b[2:]); n > 0 && len(b) >= 2+n+8 {
		return string(b[2+n+4 : len(b)-4])
	}
	return ""
}

func failed[T any](err error) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		var none T
		yield(none, err)
	}
}

func convert[M, T any](messages []M, from func(M) T) []T {
	items := make([]T, len(messages))
	for i, m := range messages {
		items[i] = from(m)
	}
	return items
}
