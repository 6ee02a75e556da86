// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"cmp"
	"context"
	"errors"
	"io"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/app/jsonview"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

type nothing struct{}

type openRequest struct {
	ID       nonce  `path:"id" doc:"32 random hex digits"`
	TTL      millis `query:"ttl_ms" doc:"how long the lease lasts without a renewal: 500 to 3600000; default: 3000"`
	Instance string `query:"instance" doc:"name of the process that holds the lease; default: http"`
}

func (s *Server) openLease(ctx context.Context, in *openRequest) (*nothing, error) {
	ttl := time.Duration(in.TTL)
	if ttl == 0 {
		ttl = hawser.DefaultTTL
	}
	_, err := callNode(ctx, s.coordination.OpenLease, &hawserv1.OpenLeaseRequest{Lease: in.ID[:], Ttl: durationpb.New(ttl), Instance: cmp.Or(in.Instance, instance)})
	return nil, err
}

type endRequest struct {
	ID nonce `path:"id"`
}

func (s *Server) endLease(ctx context.Context, in *endRequest) (*nothing, error) {
	_, err := callNode(ctx, s.coordination.EndLease, &hawserv1.EndLeaseRequest{Lease: in.ID[:]})
	return nil, err
}

type renewal struct {
	Leases  []nonce  `json:"leases" doc:"ids of the leases to renew, at most 4096"`
	Reports []report `json:"reports,omitempty" doc:"health reports of the leases' instances, at most 1024; about one report per second is enough"`
}

type renewRequest struct {
	Renewal renewal `body:"options"`
}

type renewAnswer struct {
	Lost []loss `json:"lost" doc:"leases, claims and locks that were lost; everything else was renewed"`
}

// loss is a lease that has ended, or a claim or lock that a lease has lost.
type loss struct {
	Lease     nonce          `json:"lease"`
	Kind      string         `json:"kind,omitempty" enum:"claim,lock" doc:"omitted if the lease itself has ended, with all its claims and locks"`
	Namespace string         `json:"namespace,omitempty"`
	Name      string         `json:"name,omitempty" doc:"name of the agent or lock"`
	Fence     jsonview.Fence `json:"fence,omitzero"`
	Reason    string         `json:"reason"`
}

// maxRenewed limits the leases in one message to a node.
const maxRenewed = 4096

// renew renews leases. The response guarantees that each renewed lease was open after the request
// arrived, so the caller counts the TTL from the time it sent the request.
func (s *Server) renew(ctx context.Context, in *renewRequest) (*renewAnswer, error) {
	if len(in.Renewal.Leases) > maxRenewed {
		return nil, invalid("leases", "lists more than 4096 leases; renew them in several requests")
	}
	req := &hawserv1.KeepAliveRequest{Sequence: 1}
	for _, l := range in.Renewal.Leases {
		req.Leases = append(req.Leases, l[:]...)
	}
	for _, r := range in.Renewal.Reports {
		m, err := r.proto()
		if err != nil {
			return nil, err
		}
		req.Reports = append(req.Reports, m)
	}
	resp, err := callNode(ctx, s.keepAlive, req)
	if err != nil {
		return nil, err
	}
	out := &renewAnswer{Lost: []loss{}}
	for e := resp.GetExpired(); len(e) >= len(nonce{}); e = e[len(nonce{}):] {
		out.Lost = append(out.Lost, loss{Lease: nonce(e[:len(nonce{})]), Reason: "the lease is over"})
	}
	for _, e := range resp.GetEnded() {
		of := wire.ResourceFromNode(e.GetResource())
		out.Lost = append(out.Lost, loss{
			Lease: nonceOf(e.GetLease()), Kind: of.Kind.String(), Namespace: of.Name.Namespace, Name: of.Name.Name,
			Fence: jsonview.Fence(e.GetToken()), Reason: e.GetReason(),
		})
	}
	return out, nil
}

// keepAlive sends one message on a new stream.
func (s *Server) keepAlive(ctx context.Context, req *hawserv1.KeepAliveRequest, opts ...grpc.CallOption) (*hawserv1.KeepAliveResponse, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := s.coordination.KeepAlive(ctx, opts...)
	if err != nil {
		return nil, err
	}
	if err := stream.Send(req); err != nil && !errors.Is(err, io.EOF) { // if Send returns EOF, the following Recv returns the real error
		return nil, err
	}
	return stream.Recv()
}

func nonceOf(b []byte) (n nonce) {
	copy(n[:], b)
	return n
}

// claiming holds the headers with which a save replaces separate calls that claim or release the
// agent, or continues its step. The request types of routes that save embed it.
type claiming struct {
	EndLease  *nonce `header:"Hawser-End-Lease" doc:"the id of a lease to end atomically with the save. The lease must hold the claim in Hawser-Fence, and nothing else"`
	IfUnowned bool   `header:"Hawser-If-Unowned" doc:"true: save without a fence, even if the agent was claimed before, but fail with busy while it has an owner"`

	KeepCommits  bool   `header:"Keep-Commits" doc:"true: the save does not end the agent's step. Otherwise a save with a fence forgets the commits of that step"`
	ForgetScopes scopes `header:"Forget-Scope" doc:"with Keep-Commits, a percent-encoded scope whose commits the save forgets nevertheless; repeatable"`
}

// applyTo returns a context whose saves obey the request's headers.
func (c *claiming) applyTo(ctx context.Context) context.Context {
	switch {
	case !c.KeepCommits:
		ctx = wire.EndingStep(ctx)
	case len(c.ForgetScopes) > 0:
		ctx = wire.EndingScopes(ctx, c.ForgetScopes)
	}
	use := wire.ClaimUse{IfUnowned: c.IfUnowned}
	if c.EndLease != nil {
		use.EndLease = c.EndLease[:]
	}
	return wire.WithClaimUse(ctx, use)
}
