// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"cmp"
	"context"
	"sort"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/cluster/condition"
	"github.com/hawserdb/hawser/cluster/monitor"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/async"
)

// Status implements hawserv1.ClusterServer. It describes this node and is never forwarded. A node
// that does not belong to a cluster yet reports what it is waiting for.
func (s *Service) Status(ctx context.Context, r *hawserv1.StatusRequest) (*hawserv1.StatusResponse, error) {
	b := s.backend.Load()
	if b == nil {
		reason, text := s.waiting()
		return &hawserv1.StatusResponse{Header: &hawserv1.Header{}, Self: &hawserv1.Member{}, Reason: text, ReasonCode: new(string(reason))}, nil
	}
	resp := b.Describe()
	resp.ReasonCode = new("")
	resp.Header, resp.RetentionPausedUntil = b.nodeHeader(), pausedUntil(b.Machine.Info())
	if !r.GetAlone() && !isForwarded(ctx) {
		mergeStatuses(resp, b.Self, b.statusOfOthers(ctx, resp.GetMembers()))
	}
	for _, held := range resp.GetConditions() { // the notes include every condition
		resp.Notes = append(resp.Notes, condition.Finding{Node: held.GetNode(), Text: held.GetText()}.String())
	}
	return resp, nil
}

// peerStatusTimeout limits the wait for the other nodes' conditions. The response is still useful
// without them.
const peerStatusTimeout = 500 * time.Millisecond

// noStatusNote is the text that follows a member's ID in a status note if the member did not report
// its status.
const noStatusNote = " did not report its status to this node, so its conditions are unknown"

// statusOfOthers returns the status of each other member that responds, by its ID.
func (b *Backend) statusOfOthers(ctx context.Context, members []*hawserv1.Member) map[string]*hawserv1.StatusResponse {
	var others []string
	for _, m := range members {
		if m.GetId() != b.Self && m.GetLiveness() == hawserv1.Liveness_LIVENESS_ALIVE {
			others = append(others, m.GetId())
		}
	}
	return async.PollAll(ctx, peerStatusTimeout, others, func(ctx context.Context, node string) (*hawserv1.StatusResponse, error) {
		conn, err := b.Conn(node)
		if err != nil {
			return nil, err
		}
		return hawserv1.NewClusterClient(conn).Status(ctx, &hawserv1.StatusRequest{})
	})
}

// mergeStatuses adds the knowledge of the other members to resp, the status of the node self. It takes
// the time from the leader, because a follower in an idle cluster knows only the time of the last entry.
func mergeStatuses(resp *hawserv1.StatusResponse, self string, others map[string]*hawserv1.StatusResponse) {
	if leader := others[resp.GetHeader().GetLeader()]; leader != nil {
		resp.Header.MachineTime = cmp.Or(leader.GetHeader().GetMachineTime(), resp.GetHeader().GetMachineTime())
		resp.Responsive = leader.GetResponsive()
	}
	for _, m := range resp.GetMembers() {
		if m.GetId() == self {
			continue
		}
		other := others[m.GetId()]
		if other == nil {
			resp.Unreported = append(resp.Unreported, m.GetId())
			resp.Notes = append(resp.Notes, m.GetId()+noStatusNote)
			continue
		}
		resp.Conditions = append(resp.Conditions, other.GetConditions()...)
		m.AppliedIndex = max(m.GetAppliedIndex(), other.GetAppliedIndex()) // the index in gossip is older
		resp.BackupAge = minAge(resp.GetBackupAge(), other.GetBackupAge()) // a backup's writer sees it first
	}
}

// minAge returns the smaller of two optional ages.
func minAge(a, b *durationpb.Duration) *durationpb.Duration {
	if a == nil || (b != nil && b.AsDuration() < a.AsDuration()) {
		return b
	}
	return a
}

// Members implements hawserv1.ClusterServer. Like Status, it returns this node's view.
func (s *Service) Members(_ context.Context, r *hawserv1.MembersRequest) (*hawserv1.MembersResponse, error) {
	b, err := s.ready()
	if err != nil {
		return nil, err
	}
	list := page{kind: pageMembers, generation: b.Machine.Info().Generation}
	after, err := list.parse(r.GetPageToken())
	if err != nil {
		return nil, err
	}
	members := b.Describe().GetMembers()
	sort.Slice(members, func(i, j int) bool { return members[i].GetId() < members[j].GetId() })
	first := sort.Search(len(members), func(i int) bool { return members[i].GetId() > after })
	members = members[first:]
	resp := &hawserv1.MembersResponse{Header: b.nodeHeader()}
	if limit := pageLimit(r.GetLimit()); len(members) > limit {
		members = members[:limit]
		resp.NextPageToken = list.token(members[limit-1].GetId())
	}
	resp.Members = members
	return resp, nil
}

// Promote implements hawserv1.ClusterServer.
func (s *Service) Promote(ctx context.Context, r *hawserv1.PromoteRequest) (*hawserv1.PromoteResponse, error) {
	return change(ctx, s, r, r.GetNode(), true, func(ctx context.Context, b *Backend) (*hawserv1.PromoteResponse, error) {
		if err := b.Members.AwaitPromotable(ctx, r.GetGroup()); err != nil {
			return nil, err
		}
		err := b.Members.Promote(ctx, r.GetNode(), r.GetExpectConfiguration())
		return &hawserv1.PromoteResponse{Header: b.nodeHeader()}, err
	})
}

// Remove implements hawserv1.ClusterServer.
func (s *Service) Remove(ctx context.Context, r *hawserv1.RemoveRequest) (*hawserv1.RemoveResponse, error) {
	if b, err := s.ready(); err == nil {
		r.Node = b.memberID(r.GetNode())
	}
	return change(ctx, s, r, r.GetNode(), true, func(ctx context.Context, b *Backend) (*hawserv1.RemoveResponse, error) {
		err := b.Members.Remove(ctx, r.GetNode(), r.GetExpectConfiguration(), r.GetForce())
		return &hawserv1.RemoveResponse{Header: b.nodeHeader()}, err
	})
}

// memberID returns the ID of the only member with the given name, or the name itself if there is no
// single such member. Remove uses the ID because a retry by name would fail once the member is
// removed, while a retry by ID succeeds.
func (b *Backend) memberID(name string) string {
	id := name
	for _, m := range b.Describe().GetMembers() {
		switch {
		case m.GetName() != name:
		case id != name:
			return name
		default:
			id = m.GetId()
		}
	}
	return id
}

// TransferLeadership implements hawserv1.ClusterServer.
func (s *Service) TransferLeadership(ctx context.Context, r *hawserv1.TransferLeadershipRequest) (*hawserv1.TransferLeadershipResponse, error) {
	return change(ctx, s, r, r.GetNode(), false, func(ctx context.Context, b *Backend) (*hawserv1.TransferLeadershipResponse, error) {
		err := b.Members.Transfer(ctx, r.GetNode())
		return &hawserv1.TransferLeadershipResponse{Header: b.nodeHeader()}, err
	})
}

// changeSize is a pretended request size for membership changes. An attempt's timeout grows with
// the request size, and this value gives one attempt the whole routing budget. A change needs that
// time to be committed, and a leadership transfer also needs an election.
const changeSize = 100 << 20

// changeBudget limits the total time of all attempts at a configuration change.
const changeBudget = 15 * time.Second

// change runs a membership change on the leader. If the request names a node, the change is
// idempotent and is retried. A leadership transfer without a target node is not retried. A rejected
// retry does not prove that the previous attempt failed, because retries are not deduplicated.
func change[T proto.Message](
	ctx context.Context, s *Service, r proto.Message, node string, required bool, local func(context.Context, *Backend) (T, error),
) (T, error) {
	var zero T
	b, err := s.ready()
	if err != nil {
		return zero, err
	}
	if node == "" && required {
		return zero, &hawser.Error{Code: hawser.CodeInvalid, Op: "change of members", Msg: "no node specified"}
	}
	return route(ctx, b, leaderCall[T]{
		request: r,
		size:    changeSize,
		budget:  changeBudget,
		once:    node == "",
		local: func(ctx context.Context, _ uint32) (T, error) {
			b.auditChange(ctx, r, nil)
			resp, err := local(ctx, b)
			if err != nil {
				b.auditChange(ctx, r, err)
			}
			return resp, err
		},
		unknown: outcomeUnknown("change of members", node, "check the member list before you retry"),
	})
}

// Compact implements hawserv1.ClusterServer. It compacts only the node that receives the call.
func (s *Service) Compact(ctx context.Context, _ *hawserv1.CompactRequest) (*hawserv1.CompactResponse, error) {
	b, err := s.ready()
	if err != nil {
		return nil, err
	}
	disk, err := b.Compact(ctx)
	if err != nil {
		return nil, err
	}
	return &hawserv1.CompactResponse{
		Header:      b.nodeHeader(),
		EngineBytes: uint64(disk.Engine), LogBytes: uint64(disk.Log), LogAppendedBytes: uint64(disk.LogAppended),
	}, nil
}

// AdvanceClock implements hawserv1.ClusterServer. It is never forwarded, because only the single
// node of a cluster can have a test clock.
func (s *Service) AdvanceClock(ctx context.Context, r *hawserv1.AdvanceClockRequest) (*hawserv1.AdvanceClockResponse, error) {
	b, err := s.ready()
	if err != nil {
		return nil, err
	}
	if by := r.GetBy(); by != nil && !by.IsValid() {
		return nil, hawser.Errorf(hawser.CodeInvalid, "advance clock", "", "the duration is out of range")
	}
	var next time.Time
	if r.GetAwaitWorkers() {
		next, err = b.SkipTime(ctx, r.GetBy().AsDuration())
	} else {
		err = b.AdvanceClock(ctx, r.GetBy().AsDuration())
	}
	if err != nil {
		return nil, err
	}
	resp := &hawserv1.AdvanceClockResponse{Header: b.nodeHeader()}
	if !next.IsZero() {
		resp.NextTimer = timestamppb.New(next)
	}
	return resp, nil
}

// FinishUpgrade implements hawserv1.ClusterServer. The feature level never decreases, so retries
// are safe.
func (s *Service) FinishUpgrade(ctx context.Context, r *hawserv1.FinishUpgradeRequest) (*hawserv1.FinishUpgradeResponse, error) {
	b, err := s.ready()
	if err != nil {
		return nil, err
	}
	return route(ctx, b, leaderCall[*hawserv1.FinishUpgradeResponse]{
		request: r,
		local: func(ctx context.Context, _ uint32) (*hawserv1.FinishUpgradeResponse, error) {
			if err := b.CheckUpgraded(); err != nil {
				return nil, err
			}
			if _, err := b.submit(ctx, &fsm.RaiseLevel{Level: fsm.MaxLevel}); err != nil {
				return nil, err
			}
			b.auditChange(ctx, r, nil)
			return &hawserv1.FinishUpgradeResponse{Header: b.nodeHeader(), FeatureLevel: fsm.MaxLevel}, nil
		},
		unknown: outcomeUnknown("finish upgrade", "", adviceSafeToRetry),
	})
}

// trendTimeout limits the wait for the other nodes' data points.
const trendTimeout = 3 * time.Second

// Trend implements hawserv1.ClusterServer. A call from another node returns only this node's own
// points.
func (s *Service) Trend(ctx context.Context, r *hawserv1.TrendRequest) (*hawserv1.TrendResponse, error) {
	b, err := s.ready()
	if err != nil {
		return nil, err
	}
	resp := &hawserv1.TrendResponse{Header: b.nodeHeader(), Step: durationpb.New(monitor.Step), Points: b.Trend()}
	if isForwarded(ctx) {
		return resp, nil
	}
	var others []string
	for _, m := range b.Describe().GetMembers() {
		switch {
		case m.GetId() == b.Self:
		case m.GetLiveness() == hawserv1.Liveness_LIVENESS_ALIVE:
			others = append(others, m.GetId())
		default:
			resp.Missing = append(resp.Missing, m.GetId())
		}
	}
	responses := async.PollAll(ctx, trendTimeout, others, func(ctx context.Context, node string) (*hawserv1.TrendResponse, error) {
		conn, err := b.Conn(node)
		if err != nil {
			return nil, err
		}
		return hawserv1.NewClusterClient(conn).Trend(ctx, r)
	})
	for _, node := range others {
		if responses[node] == nil {
			resp.Missing = append(resp.Missing, node)
		}
		resp.Points = append(resp.Points, responses[node].GetPoints()...)
	}
	resp.Points = monitor.Merge(resp.GetPoints())
	return resp, nil
}
