// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"strings"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/catchup"
	"github.com/hawserdb/hawser/cluster/consensus"
	"github.com/hawserdb/hawser/cluster/digest"
	"github.com/hawserdb/hawser/cluster/failover"
	"github.com/hawserdb/hawser/cluster/membership"
	"github.com/hawserdb/hawser/cluster/peer"
	"github.com/hawserdb/hawser/cluster/peer/peerpb"
	"github.com/hawserdb/hawser/cluster/readindex"
	"github.com/hawserdb/hawser/cluster/scrub"
	"github.com/hawserdb/hawser/cluster/service"
	"github.com/hawserdb/hawser/fsm"
)

// peerServer implements the Peer service. Every caller has proved that it knows the cluster secret,
// and [Node.authorizePeer] applies the remaining checks. Most methods come from the packages that
// own the protocols. Term, Stand, Book, Recall, Record and CheckName are implemented in this package.
type peerServer struct {
	unimplementedPeerServer
	*catchupServer
	digestServer
	failoverServer
	membershipServer
	readIndexServer
	scrubServer

	node *Node
}

// These aliases give the embedded fields of peerServer distinct names.
type (
	catchupServer    = catchup.RPCServer
	digestServer     = digest.RPCServer
	failoverServer   = failover.RPCServer
	membershipServer = membership.RPCServer
	readIndexServer  = readindex.RPCServer
	scrubServer      = scrub.RPCServer
)

// unimplementedPeerServer embeds the generated defaults one level deeper than the real handlers, so
// that the real handlers take precedence.
type unimplementedPeerServer struct{ peerpb.UnimplementedPeerServer }

// newPeerServer returns the gRPC server of the peer port. It also serves the client calls that
// other nodes forward.
func (n *Node) newPeerServer() *grpc.Server {
	path := &service.Interceptor{Service: n.service, Guard: n.guard, Log: n.log, Tracer: n.tracer, Forwarded: true, Limits: n.limits.Forwarded()}
	server := grpc.NewServer(append(n.port.ServerOptions(),
		grpc.InTapHandle(service.Tap),
		grpc.StaticStreamWindowSize(streamWindow),
		grpc.StaticConnWindowSize(connWindow),
		grpc.ChainUnaryInterceptor(path.Unary, n.authorizePeerUnary),
		grpc.ChainStreamInterceptor(path.Stream, n.authorizePeerStream))...)
	//nolint:modernize // the embedded types show which service each field belongs to
	peerpb.RegisterPeerServer(server, &peerServer{
		node:             n,
		catchupServer:    n.checkpoints,
		digestServer:     digestServer{Checker: n.digests},
		failoverServer:   failoverServer{Self: n.id, BootID: n.bootID, Detector: func() *failover.Detector { return n.detector }},
		membershipServer: membershipServer{Bootstrapper: n.bootstrapper, JoinHandler: n.joinHandler, Halt: n.halt},
		readIndexServer:  readIndexServer{Indexer: n.reads, CurrentTerm: n.replica.Term},
		scrubServer:      scrubServer{Scrubber: n.scrubber, Machine: n.machine},
	})
	n.service.Register(server)
	return server
}

// peerMethodPrefix starts the full name of every method of the Peer service.
var peerMethodPrefix = "/" + peerpb.Peer_ServiceDesc.ServiceName + "/"

// authorizePeer returns an error if the calling node may not call method now. By default only
// members may call a Peer method, including members that were just added. The function lists the
// exceptions.
func (n *Node) authorizePeer(ctx context.Context, method string) error {
	if !strings.HasPrefix(method, peerMethodPrefix) {
		return nil // a forwarded client call, which the service's interceptor checks
	}
	switch method {
	case peerpb.Peer_Promise_FullMethodName, peerpb.Peer_Ping_FullMethodName, peerpb.Peer_Term_FullMethodName,
		peerpb.Peer_ReadIndex_FullMethodName, peerpb.Peer_Recall_FullMethodName:
		return nil
	case peerpb.Peer_Join_FullMethodName, peerpb.Peer_Book_FullMethodName, peerpb.Peer_Stand_FullMethodName:
		return n.checkJoined()
	case peerpb.Peer_Suspicion_FullMethodName:
		if err := n.checkJoined(); err != nil {
			return err
		}
		if caller := peer.CallerID(ctx); !n.discovery.isMember(caller) {
			return &hawser.Error{Code: hawser.CodeRefused, Op: "suspicion", Key: caller, Msg: "only members may call this method"}
		}
		return nil
	}
	if caller := peer.CallerID(ctx); !n.discovery.isMember(caller) {
		return &hawser.Error{Code: hawser.CodePermissionDenied, Op: "fetch state", Key: caller, Msg: "the caller is not a known member of the cluster"}
	}
	return nil
}

func (n *Node) authorizePeerUnary(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	if err := n.authorizePeer(ctx, info.FullMethod); err != nil {
		return nil, err
	}
	return handler(ctx, req)
}

func (n *Node) authorizePeerStream(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	if err := n.authorizePeer(stream.Context(), info.FullMethod); err != nil {
		return err
	}
	return handler(srv, stream)
}

// Term implements peerpb.PeerServer. It returns the node's term and status. Linearizable reads
// require that the term is read after the request has arrived.
func (p *peerServer) Term(ctx context.Context, r *peerpb.TermRequest) (*peerpb.TermResponse, error) {
	appendTime := fromRaft(p.node.replica, (*consensus.Replica).AppendTime)
	if r.GetProbeDisk() {
		appendTime = p.node.probeDisk(ctx)
	}
	applied, _ := p.node.machine.Applied()
	resp := &peerpb.TermResponse{
		Node: p.node.id, Term: p.node.replica.Term(), Wall: p.node.cfg.Tuning.Wall.Now().UnixNano(), AppliedIndex: applied, LastIndex: p.node.replica.LastIndex(),
		FeatureLevel: fsm.MaxLevel, HoldNanos: int64(p.node.remainingHold()), Zone: p.node.cfg.Zone, NeverVote: p.node.cfg.NeverVote,
		GossipAddress: p.node.gossipAddress(), ClientAddress: p.node.clientAddr, PeerAddress: p.node.peerAddr,
		AppendMicros: uint64(appendTime.Microseconds()),
	}
	if s, ok := p.node.lastSpace.Load().(space); ok {
		minFree := p.node.disks.minFree(s.total)
		resp.FreeBytes, resp.TotalBytes, resp.MinFreeBytes = s.free, s.total, &minFree
	}
	return resp, nil
}
