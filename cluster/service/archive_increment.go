// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"bytes"

	"google.golang.org/grpc"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/flowcontrol"
	"github.com/hawserdb/hawser/snapshot"
)

// isWhole reports whether r requests all committed data of the cluster.
func isWhole(r *hawserv1.ExportRequest, view *fsm.View) bool {
	if view.HasTxnLog() && !wantsTxnLog(r) {
		return false
	}
	if view.HasFences() && !wantsFences(r) {
		return false
	}
	if view.HasSteps() && !wantsSteps(r) {
		return false
	}
	return r.GetNamespace() == "" && len(r.GetImported()) == 0 && r.GetWork() && r.GetAccess() && r.GetRead().GetConsistency() != hawserv1.Consistency_CONSISTENCY_LAST_COPY
}

// exportIncrement sends an increment if r requests one, and reports whether it did. It sends nothing
// if the view does not know the requested position, or if the increment would omit a change of the
// tokens or rules because isAccessWithheld is set.
func (b *Backend) exportIncrement(
	r *hawserv1.ExportRequest, view *fsm.View, isAccessWithheld bool, stream grpc.ServerStreamingServer[hawserv1.ExportResponse],
) (bool, error) {
	if len(r.GetSince()) == 0 || !isWhole(r, view) {
		return false, nil
	}
	ctx := stream.Context()
	changes, err := view.Changes(ctx, snapshot.PositionOf(r.GetSince()), flowcontrol.NewThrottle(readRate, &b.Machine.Disk().Pacer).Wait)
	if err != nil {
		return false, notExecutedError(err)
	}
	if changes == nil || isAccessWithheld && changes.HasAccess() {
		return false, nil
	}
	if !isAccessWithheld { // the chain may begin with an archive that lacks the tokens
		if err := changes.AddAccess(); err != nil {
			return false, notExecutedError(err)
		}
	}
	header := b.headerOf(view)
	if err := stream.Send(&hawserv1.ExportResponse{Header: header, Work: true, Incremental: true, Position: changes.To.Bytes()}); err != nil {
		return true, err
	}
	if err := changes.Write(ctx, pieceSender{stream}, header.GetMachineTime().AsTime()); err != nil {
		return true, notExecutedError(err)
	}
	return true, stream.Send(&hawserv1.ExportResponse{Complete: true})
}

// pieceSender sends each write as one message of an export.
type pieceSender struct {
	stream grpc.ServerStreamingServer[hawserv1.ExportResponse]
}

// Write implements io.Writer.
func (p pieceSender) Write(b []byte) (int, error) {
	return len(b), p.stream.Send(&hawserv1.ExportResponse{Items: [][]byte{bytes.Clone(b)}})
}
