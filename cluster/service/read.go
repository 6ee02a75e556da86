// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// Show implements hawserv1.StateServer.
func (s *Service) Show(ctx context.Context, r *hawserv1.ShowRequest) (*hawserv1.ShowResponse, error) {
	return queryAgent(ctx, s, r.GetAgent(), r.GetRead(), func(q reader, agent hawser.AgentID) (*hawserv1.ShowResponse, error) {
		found, err := q.Agent(agent)
		if err != nil {
			return nil, explainFirstStep(q.View, agent, err)
		}
		resp := &hawserv1.ShowResponse{Header: q.header, Agent: wire.AgentInfoToProto(found)}
		if r.GetVersion() == 0 {
			resp.Version = resp.GetAgent().GetVersion()
			return resp, nil
		}
		version, err := q.Version(agent, r.GetVersion())
		if err != nil {
			return nil, explainPurge(q.View, agent, r.GetVersion(), err)
		}
		resp.Version = wire.VersionToProto(version)
		return resp, nil
	})
}

// Agents implements hawserv1.StateServer.
func (s *Service) Agents(ctx context.Context, r *hawserv1.AgentsRequest) (*hawserv1.AgentsResponse, error) {
	namespace, prefix, err := scopeOf(r.GetNamespace(), r.GetPrefix())
	if err != nil {
		return nil, err
	}
	return query(ctx, s, r.GetRead(), func(q reader) (*hawserv1.AgentsResponse, error) {
		list := page{kind: pageAgents, generation: q.Info().Generation, scope: namespace + "\x00" + prefix}
		items, next, err := pageOf(list, r.GetPageToken(), r.GetLimit(), func(after string, limit int) ([]hawser.Agent, error) {
			return visibleAgents(q.View, namespace, q.node.Access.Parts(ctx, namespace, prefix), after, limit)
		}, wire.AgentInfoToProto, agentName)
		return &hawserv1.AgentsResponse{Header: q.header, Agents: items, NextPageToken: next}, err
	})
}

// Versions implements hawserv1.StateServer.
func (s *Service) Versions(ctx context.Context, r *hawserv1.VersionsRequest) (*hawserv1.VersionsResponse, error) {
	filter := history.Filter{Labels: r.GetLabels()}
	if len(r.GetTags()) > 0 {
		var err error
		if filter.Tags, err = wire.QueryTags(r.GetTags()); err != nil {
			return nil, err
		}
	}
	return queryAgent(ctx, s, r.GetAgent(), r.GetRead(), func(q reader, agent hawser.AgentID) (*hawserv1.VersionsResponse, error) {
		list := page{kind: pageVersions, generation: q.Info().Generation, scope: agent.Namespace + "\x00" + agent.Name}
		versions := q.Filtered
		if r.GetDeleted() {
			versions = q.DeletedVersions
		}
		left := uint64(0)
		items, next, err := pageOf(list, r.GetPageToken(), r.GetLimit(), func(last string, limit int) ([]hawser.Version, error) {
			before, err := numberOf(last)
			if err != nil {
				return nil, err
			}
			if last == "" {
				before = r.GetBefore()
			}
			found, rest, err := versions(agent, filter, before, limit)
			left = rest
			return found, err
		}, wire.VersionToProto, func(x hawser.Version) string { return numberText(x.Number) })
		if err != nil {
			return nil, err
		}
		if next == "" && left != 0 {
			next = list.token(numberText(left))
		}
		return &hawserv1.VersionsResponse{Header: q.header, Versions: items, NextPageToken: next, Deleted: r.GetDeleted()}, nil
	})
}

// Heads implements hawserv1.StateServer.
func (s *Service) Heads(ctx context.Context, r *hawserv1.HeadsRequest) (*hawserv1.HeadsResponse, error) {
	if len(r.GetAgents()) > hawser.MaxPage {
		return nil, hawser.Errorf(hawser.CodeInvalid, "heads", "", "%d agents, the limit is %d", len(r.GetAgents()), hawser.MaxPage)
	}
	ids := make([]hawser.AgentID, len(r.GetAgents()))
	for i, m := range r.GetAgents() {
		id, err := wire.AgentFromProto(m)
		if err != nil {
			return nil, err
		}
		ids[i] = id
	}
	return query(ctx, s, r.GetRead(), func(q reader) (*hawserv1.HeadsResponse, error) {
		heads, err := q.Heads(ids)
		return &hawserv1.HeadsResponse{Header: q.header, Versions: heads}, err
	})
}

// Outcome implements hawserv1.StateServer. It is always linearizable.
func (s *Service) Outcome(ctx context.Context, r *hawserv1.OutcomeRequest) (*hawserv1.OutcomeResponse, error) {
	agent, err := wire.AgentFromProto(r.GetAgent())
	if err != nil {
		return nil, err
	}
	id, err := wire.RequestFromProto(r.GetRequest(), enum[hawser.RequestKind](r.GetKind()), agent, r.ExpectVersion)
	if err == nil && id.Kind == hawser.RequestCutRollback {
		err = invalid("outcome", agent, "cannot look up the outcome of a cut rollback; show the cut, or retry the rollback")
	}
	if err != nil {
		return nil, err
	}
	return query(ctx, s, nil, func(q reader) (*hawserv1.OutcomeResponse, error) {
		resp := &hawserv1.OutcomeResponse{Header: q.header}
		outcome, err := q.Outcome(agent, id.Kind, requestOf(id, r.GetRequest().GetAttempt()), id.Expect)
		if err != nil {
			return nil, err
		}
		switch outcome.State {
		case history.OutcomeDone:
			resp.Outcome, resp.Number = hawserv1.OutcomeResponse_OUTCOME_DONE, outcome.Number
			if id.Kind.MakesVersion() {
				resp.Version = wire.VersionToProto(outcome.Version)
			}
		case history.OutcomeNotDone:
			resp.Outcome = hawserv1.OutcomeResponse_OUTCOME_NOT_DONE
		case history.OutcomeExpired:
			resp.Outcome = hawserv1.OutcomeResponse_OUTCOME_EXPIRED
		}
		return resp, nil
	})
}

// reader is an open view of the state machine, together with the node that serves the view and the
// response header that describes it.
type reader struct {
	*fsm.View
	node   *Backend
	header *hawserv1.Header
}

// query opens a view with the consistency that o requests, calls read, and closes the view. If read
// returns an error, query discards the response.
func query[T any](ctx context.Context, s *Service, o *hawserv1.ReadOptions, read func(reader) (*T, error)) (*T, error) {
	b, view, err := s.view(ctx, o)
	if err != nil {
		return nil, err
	}
	defer closeView(view)
	resp, err := read(reader{View: view, node: b, header: b.headerOf(view)})
	if err != nil {
		return nil, err
	}
	return resp, nil
}

// queryAgent is like [query] for a read of one agent. It validates the agent's name m first.
func queryAgent[T any](
	ctx context.Context, s *Service, m *hawserv1.Agent, o *hawserv1.ReadOptions, read func(reader, hawser.AgentID) (*T, error),
) (*T, error) {
	agent, err := wire.AgentFromProto(m)
	if err != nil {
		return nil, err
	}
	return query(ctx, s, o, func(q reader) (*T, error) { return read(q, agent) })
}

// agentView parses the agent's name in m, and returns the agent's ID with a view from which to read
// the agent.
func (s *Service) agentView(ctx context.Context, m *hawserv1.Agent, o *hawserv1.ReadOptions) (hawser.AgentID, *Backend, *fsm.View, error) {
	agent, err := wire.AgentFromProto(m)
	if err != nil {
		return agent, nil, nil, err
	}
	b, view, err := s.view(ctx, o)
	return agent, b, view, err
}

// view returns a snapshot of the state machine with the consistency that o requests. The caller
// must close it.
func (s *Service) view(ctx context.Context, o *hawserv1.ReadOptions) (*Backend, *fsm.View, error) {
	b, err := s.open()
	if err != nil {
		return nil, nil, err
	}
	if o.GetConsistency() == hawserv1.Consistency_CONSISTENCY_LINEARIZABLE {
		err = b.linearizable(ctx)
	} else if err = sameGeneration(o, b.Machine.Info()); err == nil { // check before waiting, because another generation may never reach the revision
		waiting, cancel := withBudget(ctx, routeBudget)
		defer cancel()
		err = b.waitForRevision(waiting, hawser.Revision(o.GetMinRevision()))
	}
	if err != nil {
		return nil, nil, err
	}
	view, err := b.Machine.View()
	if err != nil {
		return nil, nil, err
	}
	now := view.Info() // check again, because an import may have begun since the first check
	if err = sameGeneration(o, now); now.Importing {
		err = errImporting()
	}
	if err != nil {
		closeView(view)
		return nil, nil, err
	}
	return b, view, err
}

// sameGeneration returns an error unless the node has state of the requested generation. Generation
// 0 matches any.
func sameGeneration(o *hawserv1.ReadOptions, now fsm.Info) error {
	switch {
	case now.Generation == 0:
		return errNoState()
	case o.GetGeneration() == 0 || o.GetGeneration() == uint64(now.Generation):
		return nil
	}
	return &hawser.Error{
		Code: hawser.CodeWrongGeneration, Op: "read", Msg: "the requested generation is not the cluster's current generation; read again without a generation",
	}
}

// errNoState returns the error of a node that has not applied anything yet. Such a node is behind
// and has no generation, so it must report neither "not found" nor "wrong generation".
func errNoState() error {
	return &hawser.Error{Code: hawser.CodeUnavailable, Msg: "this node has just started and has no data yet; retry, or try another node"}
}

// linearizable waits until a local read would be linearizable. It retries across elections, within
// the caller's deadline and the routing budget.
func (b *Backend) linearizable(ctx context.Context) error {
	ctx, cancel := withBudget(ctx, routeBudget)
	defer cancel()
	for {
		err := b.Reads.Wait(ctx)
		if retry, _ := mayRetry(err); err == nil || !retry {
			return err
		}
		if pause(ctx) != nil {
			return err
		}
	}
}

// waitForRevision waits until the state machine has reached revision r.
func (b *Backend) waitForRevision(ctx context.Context, r hawser.Revision) error {
	for b.Machine.Info().Revision < r {
		applied, _ := b.Machine.Applied()
		if b.Machine.Info().Revision >= r {
			return nil
		}
		if err := b.Machine.Wait(ctx, applied+1); err != nil {
			if ctx.Err() == nil {
				return err // the machine is closed or stopped
			}
			return &hawser.Error{
				Code: hawser.CodeDeadline, Op: "stale read", Msg: "this node has not reached the requested revision yet", Err: err,
			}
		}
	}
	return nil
}

func closeView(v *fsm.View) { _ = v.Close() }
