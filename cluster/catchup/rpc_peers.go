// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package catchup

import (
	"context"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser/cluster/peer"
	"github.com/hawserdb/hawser/cluster/peer/peerpb"
)

// RPCClient implements [Members] with calls to other nodes. All fields are required.
type RPCClient struct {
	Port *peer.Port
	// Others returns the IDs of all members except this node.
	Others func() []string
	// CheckSource returns an error if this node must not install a checkpoint from the given member.
	CheckSource func(ctx context.Context, node string) error
}

// IDs implements [Members].
func (c RPCClient) IDs() []string { return c.Others() }

// Log implements [Members].
func (c RPCClient) Log(ctx context.Context, node string, req LogRequest) (Log, error) {
	resp, err := peer.Call(ctx, c.Port, node, peerpb.PeerClient.Log, &peerpb.LogRequest{
		Keep: req.Keep, From: req.From, Source: req.Progress.Source, Fetched: uint64(req.Progress.Done), Total: uint64(req.Progress.Total),
	})
	if err != nil {
		return Log{}, err
	}
	return Log{First: resp.GetFirstIndex(), Last: resp.GetLastIndex(), Applied: resp.GetAppliedIndex(), Leads: resp.GetLeads()}, nil
}

// Manifest implements [Remote]. It fails if CheckSource rejects the member.
func (c RPCClient) Manifest(ctx context.Context, node, id string, minIndex uint64, preparing func(prepared, total int64)) (*Manifest, error) {
	if err := c.CheckSource(ctx, node); err != nil {
		return nil, err
	}
	client, err := c.Port.Client(node)
	if err != nil {
		return nil, err
	}
	return AskManifest(ctx, client, id, minIndex, preparing)
}

// Read implements [Remote].
func (c RPCClient) Read(ctx context.Context, node, id, file string, offset int64, write func([]byte) error) error {
	client, err := c.Port.Client(node)
	if err != nil {
		return err
	}
	return AskFile(ctx, client, id, file, offset, write)
}

// RPCServer handles the catch-up calls of other nodes. It does not check that the caller is a
// member. All exported fields are required. RPCServer is safe for concurrent use.
type RPCServer struct {
	Source *Source
	// LocalLog returns the state of this node's log.
	LocalLog func() Log
	// Retain keeps the log entries starting at index for a member that is fetching a checkpoint.
	Retain func(member string, index uint64)
	// CheckState returns an error if this node's state must not be sent to other nodes.
	CheckState func() error

	mu      sync.Mutex
	reports map[string]fetchReport // by member ID; guarded by mu
}

// fetchReport is the last progress that a fetching member reported.
type fetchReport struct {
	progress Progress
	received time.Time
}

// fetchReportTTL is the time for which [RPCServer.Notes] lists a fetch after its last report.
const fetchReportTTL = 15 * time.Second

// Log implements peerpb.PeerServer.
func (s *RPCServer) Log(ctx context.Context, req *peerpb.LogRequest) (*peerpb.LogResponse, error) {
	if req.GetKeep() {
		caller := peer.CallerID(ctx)
		s.Retain(caller, req.GetFrom())
		s.recordProgress(caller, Progress{Source: req.GetSource(), Index: req.GetFrom(), Done: int64(req.GetFetched()), Total: int64(req.GetTotal())})
	}
	log := s.LocalLog()
	return &peerpb.LogResponse{FirstIndex: log.First, LastIndex: log.Last, AppliedIndex: log.Applied, Leads: log.Leads}, nil
}

// Checkpoint implements peerpb.PeerServer.
func (s *RPCServer) Checkpoint(req *peerpb.CheckpointRequest, stream grpc.ServerStreamingServer[peerpb.CheckpointResponse]) error {
	if err := s.CheckState(); err != nil {
		return err
	}
	return s.Source.SendManifest(req, stream)
}

// ReadCheckpoint implements peerpb.PeerServer.
func (s *RPCServer) ReadCheckpoint(req *peerpb.ReadCheckpointRequest, stream grpc.ServerStreamingServer[peerpb.ReadCheckpointResponse]) error {
	if err := s.CheckState(); err != nil {
		return err
	}
	return s.Source.SendFile(req, stream)
}

func (s *RPCServer) recordProgress(member string, p Progress) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.reports == nil {
		s.reports = map[string]fetchReport{}
	}
	s.reports[member] = fetchReport{p, time.Now()}
}

// Notes returns one status line for each member that has recently reported a fetch in progress.
func (s *RPCServer) Notes() (notes []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for member, r := range s.reports {
		switch {
		case time.Since(r.received) > fetchReportTTL:
			delete(s.reports, member)
		case r.progress.Source != "":
			notes = append(notes, "member "+member+" is behind: "+r.progress.String())
		}
	}
	slices.Sort(notes)
	return notes
}
