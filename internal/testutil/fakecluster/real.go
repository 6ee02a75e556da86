// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fakecluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/proto"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/cluster/consensus"
	"github.com/hawserdb/hawser/internal/rpc/wire"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// startReal starts the real node, and returns a connection to it and the id of its cluster.
func startReal(t testing.TB) (*grpc.ClientConn, wire.ClusterID) {
	t.Helper()
	running := simtest.StartCluster(t, 1, simtest.InMemory, func(cfg *cluster.Config) {
		cfg.Tuning.Raft = consensus.Timeouts{Heartbeat: 100 * time.Millisecond, Lease: 100 * time.Millisecond}
	})
	conn, err := grpc.NewClient("passthrough:real", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return running.Node(0).DialClient(ctx) }))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	var status *hawserv1.StatusResponse
	running.Eventually("the node is ready", func() (err error) {
		if status, err = hawserv1.NewClusterClient(conn).Status(t.Context(), &hawserv1.StatusRequest{}); err == nil && !status.GetReady() {
			err = fmt.Errorf("its status is %v", status)
		}
		return err
	})
	return conn, wire.ClusterID(status.GetHeader().GetClusterId())
}

// execute passes a call to the real node and returns its responses. A fault may call it after the
// client's call has ended.
func (n *node) execute(ctx context.Context, m method, in *requests) (responses Messages, err error) {
	c := n.cluster
	c.mu.Lock()
	leader, generations := c.leader, c.generations
	c.mu.Unlock()
	if leader < 0 && !strings.HasPrefix(m.path, "/"+hawserv1.Cluster_ServiceDesc.ServiceName) {
		return nil, wire.ToStatus(&hawser.Error{Code: hawser.CodeUnavailable, Msg: "no leader"}, wire.Leader{})
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	out, err := c.real.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, m.path)
	if err != nil {
		return nil, err
	}
	for request, err := range in.all {
		if err != nil {
			return nil, err
		}
		if out.SendMsg(withoutGenerations(request, generations)) != nil {
			break // ignore the error, because RecvMsg reports why the stream has failed
		}
	}
	_ = out.CloseSend() // never fails
	for {
		response := m.response.New().Interface()
		if err := out.RecvMsg(response); errors.Is(err, io.EOF) {
			return responses, nil
		} else if err != nil {
			return responses, err
		}
		n.answered(in.received[0], response)
		responses = append(responses, response)
	}
}

// requestIDs returns the ids of the writes in a request.
func requestIDs(request proto.Message) []*hawserv1.RequestID {
	var ids []*hawserv1.RequestID
	switch r := request.(type) {
	case *hawserv1.SaveAllRequest:
		for _, save := range r.GetSaves() {
			ids = append(ids, save.GetRequest())
		}
	case *hawserv1.SavePartsRequest:
		ids = append(ids, r.GetSave().GetRequest())
	case interface{ GetRequest() *hawserv1.RequestID }:
		ids = append(ids, r.GetRequest())
	}
	return ids
}

// withoutGenerations subtracts an offset from the cluster generation numbers in a request. The fake
// nodes add the same offset to their response headers, to simulate a new generation. The real node
// therefore rejects requests that were created before the last call of NewGeneration.
func withoutGenerations(request proto.Message, generations uint64) proto.Message {
	if generations == 0 {
		return request
	}
	request = proto.Clone(request)
	for _, id := range requestIDs(request) {
		if id.GetGeneration() != 0 {
			id.Generation -= generations
		}
	}
	if r, ok := request.(interface{ GetRead() *hawserv1.ReadOptions }); ok && r.GetRead().GetGeneration() != 0 {
		r.GetRead().Generation -= generations
	}
	return request
}

// answered counts an execution and rewrites the real node's response to look as if it came from n.
func (n *node) answered(request, response proto.Message) {
	c := n.cluster
	c.mu.Lock()
	defer c.mu.Unlock()
	if r, isWrite := response.(interface{ GetRepeated() bool }); isWrite && !r.GetRepeated() {
		for _, id := range requestIDs(request) {
			c.executions[hawser.Nonce(id.GetNonce())]++
		}
	}
	if r, ok := response.(interface{ GetHeader() *hawserv1.Header }); ok && r.GetHeader() != nil {
		h := r.GetHeader()
		h.Generation += c.generations
		h.Term, h.Node, h.Leader, h.LeaderAddress = c.term, nodeID(n.index), "", ""
		if c.leader >= 0 {
			h.Leader, h.LeaderAddress = nodeID(c.leader), c.nodes[c.leader].advertised
		}
		if !c.Continues.IsZero() {
			h.Continues = c.Continues[:]
		}
	}
	switch r := response.(type) {
	case *hawserv1.MembersResponse:
		r.Members = c.membersLocked()
	case *hawserv1.StatusResponse:
		r.Members = c.membersLocked()
		r.Self = r.GetMembers()[n.index]
		if c.leader < 0 {
			r.Ready, r.Reason = false, "the cluster has no leader"
		}
	}
}

func (c *Cluster) membersLocked() (members []*hawserv1.Member) {
	for i, n := range c.nodes {
		name, _, _ := strings.Cut(nodeID(i), "-")
		m := &hawserv1.Member{
			Id: nodeID(i), Name: name, Role: hawserv1.Role_ROLE_VOTER, Leader: c.leader == i,
			Liveness: hawserv1.Liveness_LIVENESS_ALIVE, ClientAddress: n.advertised, FeatureLevel: c.FeatureLevel,
		}
		if n.listener == nil {
			m.Liveness = hawserv1.Liveness_LIVENESS_DEAD
		}
		members = append(members, m)
	}
	return members
}
