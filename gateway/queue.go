// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"cmp"
	"context"
	"errors"
	"io"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/app/jsonview"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

type dueRequest struct {
	space
	lasting
	Due struct {
		Prefix      string     `json:"prefix" required:"true" exact:"true" doc:"the prefix of the queues, in whole path segments"`
		Serve       bool       `json:"serve,omitempty" doc:"register the prefix as served: its agents are then in its queue without the label hawser.queue"`
		WakeLabel   string     `json:"wake_label,omitempty" doc:"with serve: a label that holds the wake time of agents without the label hawser.wake. Claims from such a prefix only reserve its agents, and do not fence writes"`
		Queues      []dueTopic `json:"queues,omitempty" doc:"up to 4096 topics; default: the empty topic"`
		Leases      []nonce    `json:"leases" required:"true" doc:"one new id of 32 random hex digits for each agent that the caller can take, 1 to 64. A retry with the same ids returns the same claims and renews their leases"`
		TTL         uint32     `json:"ttl_ms,omitempty" doc:"how long each lease lasts without a renewal: 500 to 3600000; default: 3000"`
		Wait        uint32     `json:"wait_ms,omitempty" doc:"how long to wait for a due agent, up to 60000"`
		Instance    string     `json:"instance,omitempty" doc:"name of the process that holds the leases; default: http"`
		Agent       string     `json:"agent,omitempty" exact:"true" doc:"claim only this agent, even if it is not due, and wait only for its limit"`
		MaxState    uint32     `json:"max_state,omitempty" doc:"the size in bytes above which a claim omits its state; default and max: 262144"`
		MaxMessages uint32     `json:"max_messages,omitempty" doc:"max number of messages in one claim; default and max: 100"`
	} `body:"json"`
}

type dueTopic struct {
	Topic           string `json:"topic" exact:"true"`
	Max             uint32 `json:"max,omitempty" doc:"max number of agents to claim from this queue; default: no limit"`
	Priority        int32  `json:"priority,omitempty" doc:"queues with a higher priority are served first"`
	Running         uint32 `json:"running,omitempty" doc:"number of this queue's agents that the caller is running; at equal priority, the queue with the fewest is served first"`
	LimitDefinition string `json:"limit_definition,omitempty" exact:"true" doc:"the label hawser.limit-definition that the caller gives to this queue's agents, or none if it gives them no limit; default: accept any limit"`
}

type dueAnswer struct {
	Waited int64      `json:"waited_ms" doc:"the TTLs began at least this long after the request was sent"`
	Time   int64      `json:"time_ms" doc:"the cluster time of the grants, in milliseconds since 1970"`
	Claims []dueAgent `json:"claims" doc:"empty if no agent became due"`
}

type dueAgent struct {
	Agent        string             `json:"agent"`
	Lease        nonce              `json:"lease" doc:"the lease that holds the claim; renew it, and end it to release the agent"`
	Topic        string             `json:"topic"`
	Reason       string             `json:"reason" enum:"wake,message,expired,vote" doc:"only the topic hawser.votes has the reason vote"`
	Failures     uint32             `json:"failures" doc:"number of postponements and expired claims since the agent's last save"`
	Admission    string             `json:"admission" enum:"admitted,outdated,differs" doc:"unless admitted, the agent has another limit_definition, and the claim counts under no limit. Save your own limit. Then release an outdated agent, or else call /v1/queues/admit"`
	Granted      bool               `json:"granted" doc:"always true, as in the response to a granted claim"`
	Fence        jsonview.Fence     `json:"fence" doc:"the value for the Hawser-Fence header"`
	Head         uint64             `json:"head" doc:"the number of the agent's newest version"`
	Version      jsonview.Version   `json:"version" doc:"the agent's newest version"`
	Seen         seen               `json:"seen" doc:"the Hawser-Seen value for the next write"`
	State        []byte             `json:"state_base64,omitzero" doc:"the state of that version; omitted if it is large"`
	Messages     []jsonview.Message `json:"messages" doc:"the oldest unconsumed messages"`
	MoreMessages bool               `json:"more_messages" doc:"whether the inbox may have further messages"`
	BaseEpoch    uint64             `json:"base_epoch,omitempty" doc:"the agent's epoch before its first claim in this cluster"`
	Quarantined  *bool              `json:"quarantined,omitempty" doc:"whether the agent is quarantined, so that no program may start it. If the field is absent, read quarantined in the state of the agent recovery/NAME"`
}

// claimDue claims due agents, and waits if none is due. It retries with the same leases if the leader
// changes.
func (s *Server) claimDue(ctx context.Context, in *dueRequest) (*dueAnswer, error) {
	began, req := time.Now(), in.proto()
	end := began.Add(min(req.GetWait().AsDuration(), wire.MaxDueWait))
	ctx, cancel := context.WithDeadline(ctx, end.Add(client.DefaultRequestTimeout))
	defer cancel()
	waiting, stop := s.untilClosing(ctx)
	defer stop()
	for paused, pause := time.Duration(0), firstPause; ; paused, pause = paused+pause, min(2*pause, longPause) {
		req.Wait = durationpb.New(max(time.Until(end), 0))
		out, err := s.askDue(waiting, req, time.Since(began))
		if err == nil {
			return out, nil
		}
		if s.closing.Err() != nil {
			return &dueAnswer{Claims: []dueAgent{}}, nil
		}
		if err = wire.FromStatus(err); hawser.CodeOf(err).Retry() == hawser.RetryNever || paused > maxDueRetry || !async.Sleep(waiting, pause) {
			return nil, err
		}
	}
}

// maxDueRetry limits the pauses between the attempts of claimDue. It is enough for an election, and
// short enough that a worker soon reports a cluster that needs an upgrade.
const maxDueRetry = 3 * time.Second

func (in *dueRequest) proto() *hawserv1.ClaimDueRequest {
	d := &in.Due
	req := &hawserv1.ClaimDueRequest{
		Namespace: in.client.Namespace(), Prefix: d.Prefix, Serve: d.Serve, WakeLabel: d.WakeLabel, Instance: cmp.Or(d.Instance, instance),
		Ttl:  durationpb.New(cmp.Or(time.Duration(d.TTL)*time.Millisecond, hawser.DefaultTTL)),
		Wait: durationpb.New(time.Duration(d.Wait) * time.Millisecond), Agent: d.Agent, MaxState: d.MaxState, MaxMessages: d.MaxMessages,
	}
	for _, t := range d.Queues {
		req.Topics = append(req.Topics, &hawserv1.Topic{Name: t.Topic, Max: t.Max, Priority: t.Priority, Running: t.Running, LimitDefinition: t.LimitDefinition})
	}
	for _, l := range d.Leases {
		req.Leases = append(req.Leases, l[:])
	}
	return req
}

// askDue makes one ClaimDue call. waited is the time that earlier attempts took.
func (s *Server) askDue(ctx context.Context, req *hawserv1.ClaimDueRequest, waited time.Duration) (out *dueAnswer, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	out = &dueAnswer{Claims: []dueAgent{}}
	stream, err := s.queues.ClaimDue(ctx, req)
	for err == nil {
		var m *hawserv1.ClaimDueResponse
		if m, err = stream.Recv(); err != nil {
			break
		}
		out.Waited, out.Time = (waited + m.GetWaited().AsDuration()).Milliseconds(), m.GetTime().AsTime().UnixMilli()
		for _, c := range m.GetClaims() {
			out.Claims = append(out.Claims, viewDue(c, hawser.Generation(m.GetHeader().GetGeneration())))
		}
	}
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return out, err
}

func viewDue(c *hawserv1.DueClaim, generation hawser.Generation) dueAgent {
	head := wire.VersionFromProto(c.GetHead())
	return dueAgent{
		Agent: head.Agent.Name, Lease: nonceOf(c.GetLease()), Topic: c.GetTopic(), Reason: hawser.DueReason(c.GetReason()).String(), Failures: c.GetFailures(),
		Granted: true, Fence: jsonview.Fence(c.GetToken()), Head: head.Number, Version: jsonview.OfVersion(head), Seen: seen{generation, c.GetSeen()},
		State: c.GetState(), Messages: jsonview.All(jsonview.All(c.GetMessages(), wire.MessageFromProto), jsonview.OfMessage), MoreMessages: c.GetMoreMessages(),
		Admission: hawser.Admission(c.GetAdmission()).String(), BaseEpoch: c.GetBaseEpoch(), Quarantined: c.Quarantined,
	}
}

type postponeRequest struct {
	space
	Postpone struct {
		Agent       string         `json:"agent" required:"true" exact:"true"`
		Fence       jsonview.Fence `json:"fence" required:"true" doc:"the fence of the caller's claim"`
		Delay       uint64         `json:"delay_ms" doc:"the agent is due after this time and not earlier, unless it is saved first; up to 366 days"`
		VoteFailure string         `json:"vote_failure,omitempty" doc:"why the agent cannot vote, in up to 256 bytes. The transactions that wait for its vote name this reason if they time out"`
		Inbox       *inboxNeed     `json:"inbox,omitempty" doc:"instead of a delay: the field inbox of the error for which the step was given up. The agent gets no step until that inbox has room or is deleted, and no failure is counted"`
	} `body:"json"`
}

// inboxNeed describes the messages that one save sends to one inbox.
type inboxNeed struct {
	Agent    string `json:"agent" required:"true" exact:"true" doc:"the recipient"`
	Messages uint32 `json:"messages" required:"true"`
	Bytes    uint32 `json:"bytes" doc:"the total size of the payloads and labels"`
}

func viewInboxNeed(m *hawserv1.InboxNeed) *inboxNeed {
	if m == nil {
		return nil
	}
	return &inboxNeed{Agent: m.GetAgent(), Messages: m.GetMessages(), Bytes: m.GetBytes()}
}

func (n *inboxNeed) proto() *hawserv1.InboxNeed {
	if n == nil {
		return nil
	}
	return &hawserv1.InboxNeed{Agent: n.Agent, Messages: n.Messages, Bytes: n.Bytes}
}

func (s *Server) postpone(ctx context.Context, in *postponeRequest) (*nothing, error) {
	p := &in.Postpone
	delay := &durationpb.Duration{Seconds: int64(p.Delay / 1000), Nanos: int32(p.Delay%1000) * int32(time.Millisecond)}
	_, err := callNode(ctx, s.queues.Postpone, &hawserv1.PostponeRequest{
		Agent: &hawserv1.Agent{Namespace: in.client.Namespace(), Name: p.Agent}, Fence: uint64(p.Fence), Delay: delay, VoteFailure: p.VoteFailure,
		Inbox: p.Inbox.proto(),
	})
	return nil, err
}

type admitRequest struct {
	space
	Admit struct {
		Prefix string         `json:"prefix" required:"true" exact:"true" doc:"the prefix of the agent's queue"`
		Agent  string         `json:"agent" required:"true" exact:"true"`
		Fence  jsonview.Fence `json:"fence" required:"true" doc:"the fence of the caller's claim"`
		Rate   string         `json:"rate,omitempty" doc:"N/MS: leave the claim as it is, and ask for one more start at this rate under the agent's limit key. The start is granted if it is at most a second away"`
	} `body:"json"`
}

type admitAnswer struct {
	Admitted bool  `json:"admitted" doc:"whether the limit in the agent's newest labels allows and counts the claim or the start"`
	Wait     int64 `json:"wait_ms" doc:"with rate: the time until the start"`
}

func (s *Server) admitClaim(ctx context.Context, in *admitRequest) (*admitAnswer, error) {
	a := &in.Admit
	resp, err := callNode(ctx, s.queues.Admit, &hawserv1.AdmitRequest{
		Namespace: in.client.Namespace(), Prefix: a.Prefix, Agent: a.Agent, Fence: uint64(a.Fence), Rate: a.Rate,
	})
	return &admitAnswer{resp.GetAdmitted(), (resp.GetWait().AsDuration() + time.Millisecond - 1).Milliseconds()}, err
}

type queuesRequest struct {
	space
	Prefix string `query:"prefix" doc:"only queues whose prefixes begin with these path segments"`
}

type queuesAnswer struct {
	Queues []jsonview.Queue `json:"queues" doc:"up to 2000 queues, sorted by prefix and topic"`
}

func (s *Server) listQueues(ctx context.Context, in *queuesRequest) (*queuesAnswer, error) {
	queues, err := in.client.Queues(ctx, in.Prefix)
	return &queuesAnswer{jsonview.All(queues, jsonview.OfQueue)}, err
}

type unserveRequest struct {
	space
	Prefix string `query:"prefix" required:"true" doc:"the served prefix"`
}

func (s *Server) unserve(ctx context.Context, in *unserveRequest) (*nothing, error) {
	return nil, in.client.Unserve(ctx, in.Prefix)
}
