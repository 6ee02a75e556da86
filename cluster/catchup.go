// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser/cluster/catchup"
	"github.com/hawserdb/hawser/cluster/consensus"
	"github.com/hawserdb/hawser/cluster/peer/peerpb"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/halt"
)

// openCatchUp makes both sides of catching up: the node's own fetches, and the
// checkpoints that others fetch from it.
func (n *Node) openCatchUp() error {
	source, err := catchup.NewSource(catchup.SourceConfig{
		Dir: filepath.Join(n.dir.Path(), "send", "catchup"), FS: n.dir.FS(), Checkpoint: n.machine.Checkpoint, Keys: n.keys,
		BytesPerSecond: n.cfg.Tuning.FetchBytesPerSecond, Pacer: &n.machine.Disk().Pacer, Logger: n.part("catchup"),
	})
	if err != nil {
		return &halt.Error{Reason: halt.Directory, Where: n.dir.Path(), Err: err}
	}
	n.source = source
	n.catchUp = catchup.New(catchup.Config{
		Dir: filepath.Join(n.dir.Path(), "fetch"), FS: n.dir.FS(), Members: catchUpPeers{n}, Reach: n.reach, Adopt: n.adopt,
		Free: func() (uint64, error) { s, err := n.space(); return s.free, err }, Keys: n.keys, Halt: n.halt, Logger: n.part("catchup"),
	})
	return nil
}

func (n *Node) reach() (last, applied uint64) {
	applied, _ = n.machine.Applied()
	return max(n.replica.LastIndex(), applied), applied
}

// adopt takes over a checkpoint that was fetched, while raft is stopped.
func (n *Node) adopt(ctx context.Context, dir string, meta fsm.Meta) error {
	if err := n.vet(ctx, dir); err != nil {
		return err
	}
	resume, err := n.replica.Quiesce(context.WithoutCancel(ctx))
	if err != nil {
		return &halt.Error{Reason: halt.Hung, Where: "raft", Err: fmt.Errorf("stop raft to take over a checkpoint: %w", err)}
	}
	defer resume()
	return consensus.Adopt(n.raftConfig(), dir, meta)
}

// catchUpPeers is catchup.Members.
type catchUpPeers struct{ node *Node }

// IDs implements catchup.Members.
func (p catchUpPeers) IDs() []string { return p.node.roster.others() }

// Log implements catchup.Members.
func (p catchUpPeers) Log(ctx context.Context, node string, q catchup.LogRequest) (catchup.Log, error) {
	r, err := ask(ctx, p.node, node, peerpb.PeerClient.Log, &peerpb.LogRequest{
		Keep: q.Keep, From: q.From, Source: q.Progress.Source, Fetched: uint64(q.Progress.Done), Total: uint64(q.Progress.Total),
	})
	if err != nil {
		return catchup.Log{}, err
	}
	return catchup.Log{First: r.GetFirstIndex(), Last: r.GetLastIndex(), Applied: r.GetAppliedIndex(), Leads: r.GetLeads()}, nil
}

// Manifest implements catchup.Remote. A state is taken over only from a member that
// does not contradict what was committed here.
func (p catchUpPeers) Manifest(ctx context.Context, node, id string, minIndex uint64, preparing func(prepared, total int64)) (*catchup.Manifest, error) {
	if err := p.node.roster.recall(ctx, node); err != nil {
		return nil, err
	}
	client, err := p.node.peer(node)
	if err != nil {
		return nil, err
	}
	return catchup.AskManifest(ctx, client, id, minIndex, preparing)
}

// Read implements catchup.Remote.
func (p catchUpPeers) Read(ctx context.Context, node, id, file string, offset int64, take func([]byte) error) error {
	client, err := p.node.peer(node)
	if err != nil {
		return err
	}
	return catchup.AskFile(ctx, client, id, file, offset, take)
}

// Log implements peerpb.PeerServer.
func (p *peerServer) Log(ctx context.Context, r *peerpb.LogRequest) (*peerpb.LogResponse, error) {
	caller, err := p.fromMember(ctx)
	if err != nil {
		return nil, err
	}
	if r.GetKeep() {
		p.node.replica.hold(caller, r.GetFrom())
		p.node.fetchers.heard(caller, catchup.Progress{Source: r.GetSource(), Index: r.GetFrom(), Done: int64(r.GetFetched()), Total: int64(r.GetTotal())})
	}
	resp := &peerpb.LogResponse{Leads: p.node.replica.IsLeader()}
	resp.FirstIndex, resp.LastIndex = p.node.replica.reach()
	resp.AppliedIndex, _ = p.node.machine.Applied()
	return resp, nil
}

// Checkpoint implements peerpb.PeerServer.
func (p *peerServer) Checkpoint(r *peerpb.CheckpointRequest, stream grpc.ServerStreamingServer[peerpb.CheckpointResponse]) error {
	_, err := p.fromMember(stream.Context())
	if err == nil {
		err = p.node.sound()
	}
	if err == nil {
		err = p.node.source.SendManifest(r, stream)
	}
	return err
}

// ReadCheckpoint implements peerpb.PeerServer.
func (p *peerServer) ReadCheckpoint(r *peerpb.ReadCheckpointRequest, stream grpc.ServerStreamingServer[peerpb.ReadCheckpointResponse]) error {
	_, err := p.fromMember(stream.Context())
	if err == nil {
		err = p.node.sound()
	}
	if err == nil {
		err = p.node.source.SendFile(r, stream)
	}
	return err
}

// fetchers remembers which members fetch the state, for an operator. It is safe
// for concurrent use.
type fetchers struct {
	mu    sync.Mutex
	known map[string]fetching
}

type fetching struct {
	progress catchup.Progress
	heard    time.Time
}

func (f *fetchers) heard(node string, p catchup.Progress) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.known == nil {
		f.known = map[string]fetching{}
	}
	f.known[node] = fetching{p, time.Now()}
}

// notes says who fetches, of those that were heard from a moment ago.
func (f *fetchers) notes() (notes []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for node, at := range f.known {
		switch {
		case time.Since(at.heard) > fetchSilence:
			delete(f.known, node)
		case at.progress.Source != "":
			notes = append(notes, "member "+node+" is behind: "+at.progress.String())
		}
	}
	slices.Sort(notes)
	return notes
}

// fetchSilence is the time without news after which a fetch is no longer mentioned.
const fetchSilence = 15 * time.Second
