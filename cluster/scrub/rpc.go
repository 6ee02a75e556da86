// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package scrub

import (
	"context"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/peer"
	"github.com/hawserdb/hawser/cluster/peer/peerpb"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/internal/codec/record"
)

// contentRPCTimeout limits the time to fetch a keyframe, a delta or one part of either from another
// node.
const contentRPCTimeout = 10 * time.Second

// RPCClient implements [Peers] with calls to other nodes. All fields are required.
type RPCClient struct {
	Port *peer.Port
	// VoterIDs returns the voters of the latest Raft configuration.
	VoterIDs func() []string
	// LeaderID returns the current leader, or "" if none is known.
	LeaderID func() string
}

// Voters implements [Peers].
func (c RPCClient) Voters() []string { return c.VoterIDs() }

// Leader implements [Peers].
func (c RPCClient) Leader() string { return c.LeaderID() }

// Stored implements [Peers].
func (c RPCClient) Stored(ctx context.Context, node string, version hawser.VersionRef) (Report, error) {
	r, err := peer.Call(ctx, c.Port, node, peerpb.PeerClient.Stored, &peerpb.StoredRequest{Version: versionToProto(version), AcceptsUnchecked: true})
	if err != nil {
		return Report{}, err
	}
	report := Report{State: hawser.VersionLive, Verified: r.GetVerified(), Unchecked: r.GetUnchecked(), Sums: make([]history.Sum, len(r.GetSums()))}
	if r.GetBad() {
		report.State = hawser.VersionBad
	}
	copy(report.SHA256[:], r.GetSha256())
	for i, s := range r.GetSums() {
		report.Sums[i] = history.Sum{
			Segment: s.GetSegment(), Stamp: s.GetStamp(), Position: s.GetPosition(), Bytes: s.GetBytes(), CRC32C: s.GetCrc32C(),
		}
	}
	return report, nil
}

// Content implements [Peers].
func (c RPCClient) Content(ctx context.Context, node string, segment uint64, position uint32) (record.Content, uint64, error) {
	r, err := c.content(ctx, node, &peerpb.ContentRequest{Segment: segment, Position: position})
	if err != nil {
		return record.Content{}, 0, err
	}
	content, err := record.ParseContent(r.GetData())
	return content, r.GetStamp(), err
}

// Part implements [Peers].
func (c RPCClient) Part(ctx context.Context, node string, upload [16]byte, index uint32) ([]byte, error) {
	r, err := c.content(ctx, node, &peerpb.ContentRequest{Upload: upload[:], Part: index})
	return r.GetData(), err
}

func (c RPCClient) content(ctx context.Context, node string, r *peerpb.ContentRequest) (*peerpb.ContentResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, contentRPCTimeout)
	defer cancel()
	return peer.Call(ctx, c.Port, node, peerpb.PeerClient.Content, r)
}

// Suspect implements [Peers].
func (c RPCClient) Suspect(ctx context.Context, leader string, version hawser.VersionRef) error {
	_, err := peer.Call(ctx, c.Port, leader, peerpb.PeerClient.Suspect, &peerpb.SuspectRequest{Version: versionToProto(version)})
	return err
}

// RPCServer handles the scrub calls of other nodes. It does not check that the caller is a member.
// All fields are required.
type RPCServer struct {
	Scrubber *Scrubber
	Machine  *fsm.Machine
}

// Stored implements peerpb.PeerServer.
func (s RPCServer) Stored(ctx context.Context, r *peerpb.StoredRequest) (*peerpb.StoredResponse, error) {
	version, err := versionFromProto(r.GetVersion())
	if err != nil {
		return nil, err
	}
	report, err := s.Scrubber.Inspect(ctx, version)
	if err != nil {
		return nil, err
	}
	if report.Unchecked && !r.GetAcceptsUnchecked() { // the caller would count the report as a failed verification
		return nil, hawser.Errorf(hawser.CodeTooLarge, "stored version", version.String(), "the node lacks the memory to rebuild the version")
	}
	resp := &peerpb.StoredResponse{Sha256: report.SHA256[:], Bad: report.State == hawser.VersionBad, Verified: report.Verified, Unchecked: report.Unchecked}
	for _, sum := range report.Sums {
		resp.Sums = append(resp.Sums, &peerpb.StoredSum{
			Segment: sum.Segment, Stamp: sum.Stamp, Position: sum.Position, Bytes: sum.Bytes, Crc32C: sum.CRC32C,
		})
	}
	return resp, nil
}

// Content implements peerpb.PeerServer.
func (s RPCServer) Content(ctx context.Context, r *peerpb.ContentRequest) (*peerpb.ContentResponse, error) {
	view, err := s.Machine.View()
	if err != nil {
		return nil, err
	}
	defer func() { _ = view.Close() }() // any store failure is already reported by the reads
	if upload := r.GetUpload(); len(upload) > 0 {
		var id [16]byte
		copy(id[:], upload)
		data, err := view.Part(id, r.GetPart())
		return &peerpb.ContentResponse{Data: data}, err
	}
	content, stamp, err := view.ContentAt(r.GetSegment(), r.GetPosition())
	if err != nil {
		return nil, err
	}
	return &peerpb.ContentResponse{Data: record.AppendContent(nil, content), Stamp: stamp}, nil
}

// Suspect implements peerpb.PeerServer.
func (s RPCServer) Suspect(ctx context.Context, r *peerpb.SuspectRequest) (*peerpb.SuspectResponse, error) {
	version, err := versionFromProto(r.GetVersion())
	if err != nil {
		return nil, err
	}
	s.Scrubber.Suspect(version)
	return &peerpb.SuspectResponse{}, nil
}

func versionToProto(v hawser.VersionRef) *peerpb.StoredVersion {
	return &peerpb.StoredVersion{Namespace: v.Agent.Namespace, Name: v.Agent.Name, Number: v.Number}
}

// versionFromProto validates and converts a version reference from another node. It rejects number 0.
func versionFromProto(v *peerpb.StoredVersion) (hawser.VersionRef, error) {
	id, err := hawser.NewAgentID(v.GetNamespace(), v.GetName())
	if err == nil && v.GetNumber() == 0 {
		err = &hawser.Error{Code: hawser.CodeInvalid, Op: "stored version", Key: id.String(), Msg: "the version number is missing"}
	}
	return hawser.VersionRef{Agent: id, Number: v.GetNumber()}, err
}
