// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"errors"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/cluster/leader/health"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/alert"
	"github.com/hawserdb/hawser/fsm/metric"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

const (
	// maxReports is the maximum number of health reports in one KeepAlive message.
	maxReports = 1024
	// maxHealthPage and maxFindingsPage are the maximum numbers of agents per page.
	maxHealthPage, maxFindingsPage = 100, 100
	// findingsVersions and findingsEffects limit how many versions and effects of an agent are
	// examined. The limit may be exceeded by one page.
	findingsVersions, findingsEffects = 100, 2000
	// findingsPageTimeout ends a page early, after the current agent. Otherwise a page of agents
	// with thousands of effects would take longer than a client waits.
	findingsPageTimeout = 100 * time.Millisecond
	// activeTime is the time after its last save for which an agent without an owner counts as active.
	activeTime = time.Hour
)

// ListHealth implements hawserv1.HealthServer.
func (s *Service) ListHealth(ctx context.Context, r *hawserv1.ListHealthRequest) (*hawserv1.ListHealthResponse, error) {
	namespace, prefix, err := scopeOf(r.GetNamespace(), r.GetPrefix())
	if err != nil {
		return nil, err
	}
	var agent hawser.AgentID
	if r.GetName() != "" {
		if agent, err = wire.AgentFromProto(&hawserv1.Agent{Namespace: r.GetNamespace(), Name: r.GetName()}); err != nil {
			return nil, err
		}
	}
	b, err := s.open()
	if err != nil {
		return nil, err
	}
	return route(ctx, b, leaderCall[*hawserv1.ListHealthResponse]{
		local: func(ctx context.Context, _ uint32) (*hawserv1.ListHealthResponse, error) {
			if r.GetPageToken() == "" {
				b.Health.AwaitQueued(ctx)
			}
			if r.GetName() != "" {
				return b.agentHealth(ctx, agent)
			}
			return b.listHealth(ctx, r, namespace, prefix)
		},
		request: r,
		unknown: func(cause error) error {
			return &hawser.Error{Code: hawser.CodeUnavailable, Op: "list health", Msg: "the leader did not respond", Err: cause}
		},
	})
}

func (b *Backend) agentHealth(ctx context.Context, agent hawser.AgentID) (*hawserv1.ListHealthResponse, error) {
	resp := &hawserv1.ListHealthResponse{Header: b.nodeHeader()}
	var err error
	resp.Instances, err = b.withInstanceNames(ctx, b.Health.Agent(agent))
	return resp, err
}

func (b *Backend) listHealth(ctx context.Context, r *hawserv1.ListHealthRequest, namespace, prefix string) (*hawserv1.ListHealthResponse, error) {
	info := b.Machine.Info()
	list := page{kind: pageHealth, generation: info.Generation, scope: namespace + "\x00" + prefix}
	after, err := list.parse(r.GetPageToken())
	if err != nil {
		return nil, err
	}
	limit := min(pageLimit(r.GetLimit()), maxHealthPage)
	found, _ := mergeLists(b.Access.Parts(ctx, namespace, prefix), limit, func(part string) ([]hawser.InstanceHealth, error) { // the callback never returns an error
		return b.Health.List(namespace, part, after, limit), nil
	}, func(x hawser.InstanceHealth) string { return x.Agent.Name })
	resp := &hawserv1.ListHealthResponse{Header: b.header(info, info.Revision)}
	if n := countAgents(found); n == limit {
		resp.NextPageToken = list.token(found[len(found)-1].Agent.Name)
	}
	resp.Instances, err = b.withInstanceNames(ctx, found)
	return resp, err
}

// ListFindings implements hawserv1.HealthServer.
func (s *Service) ListFindings(ctx context.Context, r *hawserv1.ListFindingsRequest) (*hawserv1.ListFindingsResponse, error) {
	namespace, prefix, err := scopeOf(r.GetNamespace(), r.GetPrefix())
	if err != nil {
		return nil, err
	}
	return query(ctx, s, nil, func(q reader) (*hawserv1.ListFindingsResponse, error) {
		resp := &hawserv1.ListFindingsResponse{Header: q.header}
		if r.GetName() != "" {
			agent, err := wire.AgentFromProto(&hawserv1.Agent{Namespace: r.GetNamespace(), Name: r.GetName()})
			if err != nil {
				return nil, err
			}
			return resp, addFindings(resp, q.View, agent, q.node.Now(), r.GetOnlyMetrics())
		}
		list := page{kind: pageFindings, generation: q.Info().Generation, scope: namespace + "\x00" + prefix}
		after, err := list.parse(r.GetPageToken())
		if err != nil {
			return nil, err
		}
		limit := min(pageLimit(r.GetLimit()), maxFindingsPage)
		found, last, err := findingCandidates(q, r, namespace, q.node.Access.Parts(ctx, namespace, prefix), after, limit)
		if err != nil {
			return nil, err
		}
		if last != "" {
			resp.NextPageToken = list.token(last)
		}
		begun := time.Now()
		for i, name := range found {
			if i > 0 && time.Since(begun) > findingsPageTimeout {
				resp.NextPageToken = list.token(found[i-1])
				break
			}
			if err := ctx.Err(); err != nil {
				return nil, wire.FromStatus(err)
			}
			if err := addFindings(resp, q.View, hawser.AgentID{Namespace: namespace, Name: name}, q.node.Now(), r.GetOnlyMetrics()); err != nil {
				return nil, err
			}
		}
		return resp, nil
	})
}

// findingCandidates returns the next agent names to examine: those with anomalous metrics, which need
// not have a version, and the other agents that r selects. The next page continues after last, which is
// empty on the last page.
func findingCandidates(q reader, r *hawserv1.ListFindingsRequest, namespace string, parts []string, after string, limit int) (names []string, last string, err error) {
	switch {
	case r.GetOnlyMetrics():
	case r.GetOnlyActive():
		names, last, err = activeAgents(q.View, namespace, parts, after, q.node.Now().Add(-activeTime))
	default:
		names, last, err = agentNames(q.View, namespace, parts, after, limit)
	}
	if err != nil {
		return nil, "", err
	}
	anomalous, err := mergeLists(parts, limit, func(part string) ([]string, error) {
		return metric.AnomalousAgents(q.Tx(), namespace, part, after, last, limit, q.State.Time)
	}, func(name string) string { return name })
	if err != nil {
		return nil, "", err
	}
	names = slices.Compact(slices.Sorted(slices.Values(append(names, anomalous...))))
	if len(names) >= limit {
		return names[:limit], names[limit-1], nil
	}
	return names, last, nil
}

// agentNames returns the names of the next limit agents, and the last name if more may follow.
func agentNames(view *fsm.View, namespace string, parts []string, after string, limit int) (names []string, last string, err error) {
	all, err := visibleAgents(view, namespace, parts, after, limit)
	for _, a := range all {
		names = append(names, a.ID.Name)
	}
	if len(names) == limit {
		last = names[limit-1]
	}
	return names, last, err
}

// activeAgents is like [fsm.View.ActiveAgents], but combines the results for all name prefixes in parts.
func activeAgents(view *fsm.View, namespace string, parts []string, after string, since time.Time) (names []string, last string, err error) {
	for _, part := range parts {
		found, end, err := view.ActiveAgents(namespace, part, after, since, maxFindingsPage)
		if err != nil {
			return nil, "", err
		}
		names = append(names, found...)
		if end != "" && (last == "" || end < last) {
			last = end
		}
	}
	return slices.DeleteFunc(names, func(name string) bool { return last != "" && name > last }), last, nil
}

// addFindings examines an agent and adds its findings, if any, to resp.
func addFindings(resp *hawserv1.ListFindingsResponse, view *fsm.View, agent hawser.AgentID, now time.Time, onlyMetrics bool) error {
	h := health.History{Now: now}
	var err error
	if h.Metrics, err = metric.Of(view.Tx(), agent); err == nil && !onlyMetrics {
		err = readHistory(&h, view, agent)
	}
	if err != nil && (h.Metrics.Count == 0 || !errors.Is(err, hawser.ErrNotFound)) { // an agent can have metrics without having a version
		return err
	}
	if found := health.Findings(h); len(found) > 0 {
		resp.Agents = append(resp.Agents, wire.FindingsToProto(hawser.AgentFindings{Agent: agent, Findings: found}))
	}
	return nil
}

// readHistory reads the newest versions and effects of an agent, and whether it has an owner.
func readHistory(h *health.History, view *fsm.View, agent hawser.AgentID) (err error) {
	if h.Versions, err = view.Versions(agent, 0, findingsVersions); err != nil {
		return err
	}
	holding, _, err := view.Claims().Holding(hawser.Resource{Kind: hawser.ResourceClaim, Name: agent})
	if err != nil {
		return err
	}
	h.Owned = len(holding.Holders) > 0
	for after := ""; len(h.Effects) < findingsEffects; after = h.Effects[len(h.Effects)-1].ID {
		effects, err := view.Journals().Effects(agent, after, hawser.MaxPage)
		if err != nil {
			return err
		}
		if h.Effects = append(h.Effects, effects...); len(effects) < hawser.MaxPage {
			break
		}
	}
	return nil
}

// countAgents returns the number of distinct agents in list, which must be sorted by agent.
func countAgents(list []hawser.InstanceHealth) (n int) {
	for i := range list {
		if i == 0 || list[i].Agent != list[i-1].Agent {
			n++
		}
	}
	return n
}

// withInstanceNames converts list to messages, and fills in each instance name from its lease.
func (b *Backend) withInstanceNames(ctx context.Context, list []hawser.InstanceHealth) ([]*hawserv1.InstanceHealth, error) {
	view, err := b.Machine.View()
	if err != nil {
		return nil, err
	}
	defer closeView(view)
	out := make([]*hawserv1.InstanceHealth, 0, len(list))
	for i := range list {
		l, ok, err := view.Claims().Lease(list[i].Lease)
		if err != nil {
			return nil, err
		}
		if ok {
			list[i].Instance = l.Instance
			if err := markServiceWait(view, &list[i]); err != nil {
				return nil, err
			}
			if err := b.markVoteWait(ctx, view, &list[i]); err != nil {
				return nil, err
			}
			out = append(out, wire.InstanceHealthToProto(list[i]))
		}
	}
	return out, nil
}

// markServiceWait updates h if the agent's owner has an open alert about waiting for a service. It
// sets the health state to degrading, unless the state is already worse. It also adds a reason that
// starts with the alert's name, which the doctor command and the console match.
func markServiceWait(view *fsm.View, h *hawser.InstanceHealth) error {
	if h.Token == 0 || h.Report.WaitsFor == "" {
		return nil
	}
	open, err := alert.Of(view.Tx(), h.Agent)
	for _, s := range open {
		if s.Kind == alert.ServiceWait {
			h.State = h.State.Worse(hawser.HealthDegrading)
			h.Reasons = append(slices.Clip(h.Reasons), s.Kind.String()+" since "+table.Unix(s.Since).UTC().Format(time.RFC3339))
		}
	}
	return err
}

// Note implements hawserv1.HealthServer.
func (s *Service) Note(ctx context.Context, r *hawserv1.NoteRequest) (*hawserv1.NoteResponse, error) {
	agent, err := wire.AgentFromProto(r.GetAgent())
	if err != nil {
		return nil, err
	}
	kind := hawser.EventKind(r.GetKind())
	if uint32(kind) != r.GetKind() || kind != hawser.EventRuntimeStateBad && kind != hawser.EventRuntimeRecovery {
		return nil, invalid("note", agent, "the event kind is not one that the agent runtime may record")
	}
	if err := checkInstance("note", agent, r.GetInstance()); err != nil {
		return nil, err
	}
	if err := checkReason("note", agent, r.GetReason(), false); err != nil {
		return nil, err
	}
	c := &fsm.Note{Agent: agent, Kind: kind, Number: r.GetNumber(), Instance: r.GetInstance(), Reason: r.GetReason(), Generation: r.GetGeneration()}
	return routeCommand(ctx, s, command[*hawserv1.NoteResponse]{
		op: "note", key: agent.String(), Command: c, advice: "the event may have been recorded; a retry may record it twice",
		answer: func(h *hawserv1.Header, _ fsm.Result) *hawserv1.NoteResponse {
			return &hawserv1.NoteResponse{Header: h}
		},
		request: r,
	})
}

// recordHealth queues the health reports of renewed leases. It skips invalid reports, because a
// bad report must not cost the caller its lease.
func (b *Backend) recordHealth(reports []*hawserv1.HealthReport, renewed, expired []hawser.LeaseID) {
	if len(reports) == 0 {
		return
	}
	live := make(map[hawser.LeaseID]bool, len(renewed))
	for _, id := range renewed {
		live[id] = true
	}
	for _, id := range expired {
		delete(live, id)
	}
	list := make([]health.Report, 0, len(reports))
	for _, m := range reports {
		if r, err := wire.HealthReportFromProto(m); err == nil && live[r.Lease] {
			list = append(list, health.Report{Lease: r.Lease, Agent: r.Agent, HealthReport: r.HealthReport})
		}
	}
	b.Health.Queue(list)
}

// checkReports returns an error if a message has more than maxReports reports.
func checkReports(reports []*hawserv1.HealthReport) error {
	if len(reports) <= maxReports {
		return nil
	}
	return hawser.Errorf(hawser.CodeInvalid, "keep alive", "", "%d reports, the limit is %d", len(reports), maxReports)
}

// ListWaiting implements hawserv1.HealthServer.
func (s *Service) ListWaiting(ctx context.Context, r *hawserv1.ListWaitingRequest) (*hawserv1.ListWaitingResponse, error) {
	namespace, prefix, err := scopeOf(r.GetNamespace(), r.GetPrefix())
	if err != nil {
		return nil, err
	}
	return query(ctx, s, r.GetRead(), func(q reader) (*hawserv1.ListWaitingResponse, error) {
		list := page{kind: pageWaiting, generation: q.Info().Generation, scope: namespace + "\x00" + prefix}
		after, err := list.parse(r.GetPageToken())
		if err != nil {
			return nil, err
		}
		found, last, err := visibleWaiting(q.View, namespace, q.node.Access.Parts(ctx, namespace, prefix), after, pageLimit(r.GetLimit()))
		if err != nil {
			return nil, err
		}
		resp := &hawserv1.ListWaitingResponse{Header: q.header}
		if last != "" {
			resp.NextPageToken = list.token(last)
		}
		for _, w := range found {
			resp.Waiting = append(resp.Waiting, &hawserv1.Waiting{
				Agent: wire.AgentToProto(w.Agent), Kind: uint32(w.Kind), Id: w.ID, Number: w.Number, Since: timestamppb.New(w.Since),
				Text: w.Text, Key: w.Key, Instance: w.Instance, Attempt: w.Attempt,
			})
		}
		return resp, nil
	})
}
