// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"errors"
	"slices"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/rpc/mux"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// restoreMessageBytes is the size above which a version's deltas continue in the next message. No
// delta or part is longer than half of it.
const restoreMessageBytes = 256 << 10

// Restore implements hawserv1.StateServer.
func (s *Service) Restore(r *hawserv1.RestoreRequest, stream grpc.ServerStreamingServer[hawserv1.RestoreResponse]) error {
	if err := mux.CheckResponseSize(stream.Context(), s.expectedSize(stream.Context(), r)); err != nil {
		return err
	}
	agent, b, view, err := s.agentView(stream.Context(), r.GetAgent(), r.GetRead())
	if err != nil {
		return err
	}
	defer closeView(view)
	version, path, err := requestedPath(view, agent, r)
	if err != nil {
		return err
	}
	held, err := countKnownContents(view, version, path, r.GetBase())
	if err != nil {
		return err
	}
	first := &hawserv1.RestoreResponse{}
	if held == 0 {
		if bridge := s.bridge(stream.Context(), view, r, version, path); bridge != nil {
			first.Deltas, held = []*hawserv1.Payload{bridge}, len(path.Places)
		}
	}
	if held == 0 { // otherwise a large chain would be read for the multiplexed call, and again for the direct call
		if err := mux.CheckResponseSize(stream.Context(), path.Chain.Keyframe+path.Chain.DeltaBytes); err != nil {
			return err
		}
	}
	if r.GetMessages() && r.GetVersion() == 0 {
		in, err := view.Inboxes().List(agent, 0, inboxPage, inboxBytes)
		if err != nil {
			return err
		}
		first.Messages, first.MoreMessages = messagesToProto(in.Messages), in.More
	}
	first.Header, first.Version, first.Chain = b.headerOf(view), wire.VersionToProto(version), wire.ChainToProto(path.Chain)
	ref := hawser.VersionRef{Agent: agent, Number: version.Number}
	restore := restoreSender{view: view, ref: ref, send: stream.Send, more: r.GetEffects() && path.HasEffects}
	err = restore.all(path.Places[held:], held == 0, first)
	if err == nil && restore.more {
		err = restore.effects()
	}
	return err
}

// expectedSize returns the size of this node's copy of a state, so that a restore that is too large for
// a multiplexed call does not wait for two read indexes. The copy may be outdated, because the direct
// call reads again. It returns 0 if the check would cost more than it saves, and after any error, which
// the restore itself reports.
func (s *Service) expectedSize(ctx context.Context, r *hawserv1.RestoreRequest) int64 {
	b, err := s.open()
	if err != nil {
		return 0
	}
	if b.Reads.Distance() == 0 || r.GetBase() != nil || !mux.IsMultiplexed(ctx) {
		return 0
	}
	agent, err := wire.AgentFromProto(r.GetAgent())
	if err != nil {
		return 0
	}
	view, err := b.Machine.View()
	if err != nil {
		return 0
	}
	defer closeView(view)
	_, path, err := requestedPath(view, agent, r)
	if err != nil {
		return 0
	}
	return path.Chain.Keyframe + path.Chain.DeltaBytes
}

// requestedPath locates the version that r selects.
func requestedPath(view *fsm.View, agent hawser.AgentID, r *hawserv1.RestoreRequest) (hawser.Version, history.Path, error) {
	if r.GetDeleted() {
		return view.DeletedPath(agent, r.GetDeletedVersion())
	}
	version, path, err := view.Path(agent, r.GetVersion())
	err = explainPurge(view, agent, r.GetVersion(), err)
	if r.GetVersion() == 0 {
		err = explainAbsence(view, agent, err)
	}
	return version, path, err
}

// explainAbsence adds the agent's highest version number to a "not found" error, unless that number
// is 0.
func explainAbsence(view *fsm.View, agent hawser.AgentID, err error) error {
	missing, ok := errors.AsType[*hawser.Error](err)
	if !ok || missing.Code != hawser.CodeNotFound {
		return err
	}
	found, failure := view.Agent(agent)
	if failure != nil { // the agent never existed
		return err
	}
	return &wire.AbsentError{Err: missing, Generation: view.Info().Generation, Highest: found.Head}
}

// explainPurge adds [hawser.ReasonPurged] to the error of a read if a purge has removed the version. A
// writer then knows that it must not recreate the agent from its cache.
func explainPurge(view *fsm.View, agent hawser.AgentID, number uint64, err error) error {
	missing, ok := errors.AsType[*hawser.Error](err)
	if !ok || missing.Code != hawser.CodeNotFound && missing.Code != hawser.CodeVersionGone {
		return err
	}
	if isPurged, failure := view.IsVersionPurged(agent, number); failure != nil {
		return failure
	} else if isPurged {
		return missing.WithReason(hawser.ReasonPurged)
	}
	return err
}

// countKnownContents returns how many of a version's stored contents can be skipped because the caller
// already has the version base. It returns 0 if base is not in the version's delta chain.
func countKnownContents(view *fsm.View, version hawser.Version, path history.Path, base *hawserv1.Base) (int, error) {
	if base == nil {
		return 0, nil
	}
	number, sha, err := wire.BaseFromProto(base)
	if err != nil {
		return 0, err
	}
	if number == version.Number && sha == version.SHA256 {
		return len(path.Places), nil
	}
	holds, theirs, err := view.Path(version.Agent, number)
	switch {
	case errors.Is(err, hawser.ErrNotFound), errors.Is(err, hawser.ErrVersionGone), errors.Is(err, hawser.ErrCorrupt):
		return 0, nil
	case err != nil:
		return 0, err
	case holds.SHA256 != sha:
		return 0, nil
	}
	return 1 + slices.Index(path.Places, theirs.Places[len(theirs.Places)-1]), nil
}

// restoreSender sends the keyframe and deltas of one version. It buffers only one message and one
// range read of [history.View.ReadContents].
type restoreSender struct {
	view *fsm.View
	ref  hawser.VersionRef
	send func(*hawserv1.RestoreResponse) error
	// more is set if the view is still needed after the version's keyframe and deltas are sent.
	more bool
}

// all sends a version's keyframe and deltas, starting with message m. slots lists the segment and
// position at which each of them is stored. If whole is set, the first element of slots refers to a
// keyframe. All other elements refer to deltas.
func (r restoreSender) all(slots []table.Place, whole bool, m *hawserv1.RestoreResponse) error {
	size, read := 0, 0
	for c, err := range r.view.ReadContents(slots) {
		if err != nil {
			return r.damaged(err)
		}
		read++
		if size += len(c.Data); size > restoreMessageBytes {
			if err := r.send(m); err != nil {
				return err
			}
			m, size = &hawserv1.RestoreResponse{}, len(c.Data)
		}
		payload := wire.ContentToProto(c)
		if whole && read == 1 {
			m.Keyframe = payload
		} else {
			m.Deltas = append(m.Deltas, payload)
		}
		if c.Parts == 0 {
			continue
		}
		if err := r.parts(c, m); err != nil {
			return err
		}
		if read == len(slots) {
			return nil
		}
		m, size = &hawserv1.RestoreResponse{}, 0
	}
	if !r.more {
		closeView(r.view) // release the view before a send that may be slow
	}
	return r.send(m)
}

// damaged adds the agent and version number to a corruption error, and returns other errors
// unchanged.
func (r restoreSender) damaged(err error) error {
	if !errors.Is(err, hawser.ErrCorrupt) {
		return err
	}
	return &hawser.Error{Code: hawser.CodeCorrupt, Op: "version", Key: r.ref.String(), Err: err}
}

// parts sends the message m, which ends with the header of the large keyframe or delta c. It then
// sends the parts that hold the data of c.
func (r restoreSender) parts(c record.Content, m *hawserv1.RestoreResponse) error {
	if err := r.send(m); err != nil {
		return err
	}
	for index := range c.Parts {
		part, err := r.view.Part(c.Upload, index)
		if errors.Is(err, hawser.ErrNotFound) {
			err = &hawser.Error{Code: hawser.CodeCorrupt, Op: "restore", Msg: "a part is missing", Err: err}
		}
		if err != nil {
			return err
		}
		if err := r.send(&hawserv1.RestoreResponse{Part: part}); err != nil {
			return err
		}
	}
	return nil
}
