// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	runner "github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/app/jsonview"
	"github.com/hawserdb/hawser/internal/app/thread"
	"github.com/hawserdb/hawser/internal/layout"
)

// space holds the namespace parameter. The request types of routes that take a namespace embed it.
type space struct {
	Namespace string `query:"namespace" doc:"the namespace; default: default"`
	// client is the Hawser client for the request's namespace and the caller's instance name. The
	// method open sets this field before the route's handler runs.
	client *client.Client
}

// open implements opener.
func (in *space) open(s *Server, instance string) (err error) {
	in.client, err = s.client.As(in.Namespace, instance)
	return err
}

// named holds the agent name from the path. The request types of routes that address an agent embed
// it.
type named struct {
	space
	Name string `path:"name" doc:"the agent's name; percent-encode each segment, but not the slashes between segments"`
	id   hawser.AgentID
}

// open implements opener. It also checks the name.
func (in *named) open(s *Server, instance string) (err error) {
	if err = in.space.open(s, instance); err == nil {
		in.id, err = hawser.NewAgentID(in.Namespace, in.Name)
	}
	return err
}

// agent returns a new handle for the agent.
func (in *named) agent() *client.Agent { return in.client.Agent(in.Name) }

// openRef opens an agent that a request body refers to. The agent is in the request's namespace,
// unless ref specifies another namespace.
func (in *space) openRef(s *Server, ref jsonview.Ref, instance string) (named, error) {
	n := named{Namespace: cmp.Or(ref.Namespace, in.Namespace), Name: ref.Agent}
	err := n.open(s, instance)
	return n, err
}

// reading holds the Hawser-Consistency header. The request types of routes that accept this header
// embed it.
type reading struct {
	Consistency consistency `header:"Hawser-Consistency" doc:"stale reads this node's copy; revision=N reads data at least as new as revision N; default: linearizable"`
}

// paged is embedded in requests for one page of a list.
type paged struct {
	Limit uint64 `query:"limit" doc:"maximum number of items per page, up to 1000; default: 100"`
	Page  string `query:"page" doc:"page token: the next field of the previous page"`
}

func (p paged) size() int {
	if p.Limit == 0 {
		return hawser.DefaultPage
	}
	return int(min(p.Limit, hawser.MaxPage))
}

// collect converts each item with the function of, and returns the results. It stops at the first
// error.
func collect[T, V any](items func(yield func(T, error) bool), of func(T) V) ([]V, error) {
	views := []V{}
	for item, err := range items {
		if err != nil {
			return nil, err
		}
		views = append(views, of(item))
	}
	return views, nil
}

type agentsRequest struct {
	space
	paged
	reading
	Prefix   string     `query:"prefix" doc:"name prefix, in whole path segments"`
	Tags     wantedTags `query:"tag" doc:"only agents with this tag, sorted by their order, highest first; up to 4, which must all match"`
	Contains string     `query:"contains" doc:"only names that contain this text, ignoring case; a page may then be short or empty even if more pages follow"`
	Detail   bool       `query:"detail" doc:"if true, include inbox, sizes and status; a page then has at most 100 agents"`
}

type agentsAnswer struct {
	Agents []listedAgent `json:"agents"`
	Next   string        `json:"next" doc:"token for the next page; empty on the last page"`
}

// options returns the options that list up to limit agents, starting at the page token *next.
func (in *agentsRequest) options(limit int, next *string) []client.ListOption {
	options := in.listOptions(paged{Limit: uint64(limit)}, next)
	if in.Tags != nil {
		options = append(options, client.HasTags(in.Tags...))
	}
	return options
}

func (s *Server) agents(ctx context.Context, in *agentsRequest) (*agentsAnswer, error) {
	if in.Detail {
		in.Limit = min(uint64(in.size()), hawser.DefaultPage)
	}
	out := &agentsAnswer{Agents: []listedAgent{}, Next: in.Page}
	batch := in.size()
	if in.Contains != "" {
		batch = hawser.MaxPage // fetch large batches, because the filter drops most names
	}
	for scanned := 0; scanned < maxScanned; scanned += batch {
		before, found := out.Next, []listedAgent{}
		for a, err := range in.client.Agents(ctx, in.Prefix, in.options(batch, &out.Next)...) {
			if err != nil {
				return nil, err
			}
			if strings.Contains(strings.ToLower(a.ID.Name), strings.ToLower(in.Contains)) {
				found = append(found, listedAgent{agent: jsonview.OfAgent(a), found: a})
			}
		}
		if len(out.Agents)+len(found) > in.size() { // these agents do not fit into this page, so leave them for the next page
			if out.Next = before; len(out.Agents) > 0 {
				break
			}
			batch = max(batch/4, 1)
			continue
		}
		if len(found) == 0 {
			batch = min(4*batch, hawser.MaxPage)
		}
		out.Agents = append(out.Agents, found...)
		if out.Next == "" || in.Contains == "" || len(out.Agents) == in.size() {
			break
		}
	}
	if !in.Detail {
		return out, nil
	}
	if in.Consistency == (consistency{}) { // a status needs the leader, unlike a stale read
		if err := addStatuses(ctx, in.client, out.Agents); err != nil {
			return nil, err
		}
	}
	return out, s.detail(ctx, in.client, out.Agents)
}

func (r reading) listOptions(p paged, next *string) []client.ListOption {
	options := []client.ListOption{client.Limit(p.size()), client.From(next)}
	for _, o := range r.Consistency.options() {
		options = append(options, o)
	}
	return options
}

type versionsRequest struct {
	named
	paged
	reading
	encodedFilter
	Labels wanted    `query:"label" doc:"key=value: only versions with this label"`
	Before uint64    `query:"before" doc:"only versions with a lower number"`
	At     time.Time `query:"at" doc:"only the version that the agent had at this time, such as 2026-01-31T08:00:00Z; not with other filters"`
}

type versionsAnswer struct {
	Versions []jsonview.Version `json:"versions"`
	Next     string             `json:"next" doc:"token for the next page; empty on the last page"`
}

func (s *Server) versions(ctx context.Context, in *versionsRequest) (*versionsAnswer, error) {
	filter, err := in.with(in.Labels)
	if err != nil {
		return nil, err
	}
	if !in.At.IsZero() {
		if in.Before != 0 || len(filter.options()) > 0 {
			return nil, invalid("at", "cannot be combined with other filters")
		}
		v, err := in.agent().VersionAt(ctx, in.At, in.Consistency.options()...)
		return &versionsAnswer{Versions: []jsonview.Version{jsonview.OfVersion(v)}}, err
	}
	out := &versionsAnswer{Versions: []jsonview.Version{}, Next: in.Page}
	options := append(in.listOptions(in.paged, &out.Next), filter.options()...)
	options = append(options, client.Before(in.Before))
	out.Versions, err = collect(in.agent().Versions(ctx, options...), jsonview.OfVersion)
	return out, err
}

type showRequest struct {
	named
	reading
}

type showAnswer struct {
	agent
	Seen seen `json:"-" header:"Hawser-Seen"`
}

func (s *Server) show(ctx context.Context, in *showRequest) (*showAnswer, error) {
	found, err := in.agent().Show(ctx, in.Consistency.options()...)
	return &showAnswer{jsonview.OfAgent(found), seen{s.client.Generation(), found.Head}}, err
}

type removeRequest struct {
	named
	writing
	Purge     bool `query:"purge" doc:"delete the agent permanently, so that it cannot be undeleted"`
	IfDeleted bool `header:"If-Deleted" doc:"true: fail with conflict if the agent has a version, so that a delayed purge spares a new agent"`
}

type removeAnswer struct {
	Seen seen `json:"-" header:"Hawser-Seen"`
	remaining
}

func (s *Server) remove(ctx context.Context, in *removeRequest) (*removeAnswer, error) {
	a := in.agent()
	if _, isOne := in.Match.one(); in.Key != nil && !isOne {
		return nil, invalid("Idempotency-Key", "a delete with a key needs If-Match with one version: otherwise a retry could delete an agent that was created in between")
	}
	if layout.Parent(in.Name) == layout.Threads { // the server cannot resume a deletion after the record is gone
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), threadDeleteTimeout)
		defer cancel()
	}
	var rest remaining
	if in.Purge {
		rest = remainingAfter(ctx, in.client, in.named.id.Name)
	}
	if in.IfDeleted {
		if err := checkDeleted(ctx, in.agent()); err != nil {
			return nil, err
		}
	}
	err := in.performExpecting(ctx, s, hawser.RequestDelete, a, func(options []client.WriteOption, expect *uint64) error {
		deletes := make([]client.DeleteOption, len(options))
		for i, o := range options {
			deletes[i] = o
		}
		if in.Purge {
			deletes = append(deletes, client.Purge())
		}
		cond := thread.Condition{Expect: expect, Fence: uint64(in.Fence)}
		return thread.DeleteForAdapter(ctx, in.client, in.Name, cond, in.Purge, func() error {
			if in.IfDeleted { // check again, because the lookups of a thread take time
				if err := checkDeleted(ctx, in.agent()); err != nil {
					return err
				}
			}
			return a.Delete(ctx, deletes...)
		})
	})
	return &removeAnswer{seenBy(a), rest}, err
}

// checkDeleted returns a conflict if the agent has a version.
func checkDeleted(ctx context.Context, a *client.Agent) error {
	found, err := a.Show(ctx)
	if err != nil && !errors.Is(err, hawser.ErrNotFound) {
		return err
	}
	if found.Version != nil {
		return unmet(a.ID(), *found.Version)
	}
	return nil
}

func invalid(what, why string) error {
	return &hawser.Error{Code: hawser.CodeInvalid, Op: what, Msg: why}
}

type reason struct {
	Reason string `json:"reason" doc:"human-readable reason"`
}

type handoverRequest struct {
	named
	Handover struct {
		To string `json:"to" required:"true" doc:"the instance that takes over the agent; it must be waiting for the claim"`
		reason
	} `body:"json"`
}

func (s *Server) handover(ctx context.Context, in *handoverRequest) (*nothing, error) {
	return nil, in.agent().Handover(ctx, in.Handover.To, in.Handover.Reason)
}

type reasonRequest struct {
	named
	Instance string `header:"Hawser-Instance" doc:"name of the calling process"`
	Why      reason `body:"options"`
}

// open ends an agent's claim, and lets any caller write to the agent until it is claimed again.
func (s *Server) open(ctx context.Context, in *reasonRequest) (*nothing, error) {
	return nil, in.agent().Unclaim(ctx, in.Why.Reason)
}

func (s *Server) quarantine(ctx context.Context, in *reasonRequest) (*nothing, error) {
	return nil, runner.Quarantine(ctx, in.client, in.Name, in.client.Instance(), in.Why.Reason)
}

func (s *Server) unquarantine(ctx context.Context, in *reasonRequest) (*nothing, error) {
	return nil, runner.Unquarantine(ctx, in.client, in.Name, in.client.Instance(), in.Why.Reason)
}

type retentionRequest struct {
	space
	Prefix string `query:"prefix" doc:"agent name prefix, in whole path segments; default: the whole namespace"`
}

func (s *Server) retention(ctx context.Context, in *retentionRequest) (*jsonview.Retention, error) {
	r, err := in.client.Retention(ctx, in.Prefix)
	return new(jsonview.OfRetention(r)), err
}

type changeRetentionRequest struct {
	retentionRequest
	DryRun bool `query:"dry_run" doc:"if true, only report what would be removed"`
}

func (in *changeRetentionRequest) options() []client.RetentionOption {
	if in.DryRun {
		return []client.RetentionOption{client.DryRun()}
	}
	return nil
}

type setRetentionRequest struct {
	changeRetentionRequest
	Rules jsonview.Rules `body:"json"`
}

func (s *Server) setRetention(ctx context.Context, in *setRetentionRequest) (*jsonview.Pruning, error) {
	within, err := time.ParseDuration(cmp.Or(in.Rules.KeepWithin, "0s"))
	if err != nil {
		return nil, invalid("keep_within", "must be a duration such as 720h")
	}
	expire, err := time.ParseDuration(cmp.Or(in.Rules.ExpireAfter, "0s"))
	if err != nil {
		return nil, invalid("expire_after", "must be a duration such as 720h")
	}
	expireFinished, err := time.ParseDuration(cmp.Or(in.Rules.ExpireFinishedAfter, "0s"))
	if err != nil {
		return nil, invalid("expire_finished_after", "must be a duration such as 720h")
	}
	p, err := in.client.SetRetention(ctx, in.Prefix, hawser.Retention{
		KeepLast: in.Rules.KeepLast, KeepWithin: within, KeepHourly: in.Rules.KeepHourly, KeepDaily: in.Rules.KeepDaily, KeepWeekly: in.Rules.KeepWeekly,
		ExpireAfter: expire, ExpireFinishedAfter: expireFinished,
	}, in.options()...)
	return new(jsonview.OfPruning(p, in.DryRun)), err
}

func (s *Server) removeRetention(ctx context.Context, in *changeRetentionRequest) (*jsonview.Pruning, error) {
	p, err := in.client.RemoveRetention(ctx, in.Prefix, in.options()...)
	return new(jsonview.OfPruning(p, in.DryRun)), err
}

func (s *Server) resumeRetention(ctx context.Context, _ *struct{}) (*jsonview.Resumed, error) {
	wasPaused, err := s.client.ResumeRetention(ctx)
	return &jsonview.Resumed{WasPaused: wasPaused}, err
}
