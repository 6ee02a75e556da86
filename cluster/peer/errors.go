// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package peer

import (
	"errors"
	"fmt"

	"github.com/hawserdb/hawser"
)

var (
	// ErrClosed is returned when the port or a part of it is closed. A listener's error matches
	// net.ErrClosed.
	ErrClosed = errors.New("peer port is closed")
	// ErrWrongCluster means that a node belongs to another cluster, or to none. Errors that wrap it
	// also match [hawser.ErrPermissionDenied] and name both clusters.
	ErrWrongCluster = errors.New("cluster ids do not match")
	// ErrNotMember means that the remote node rejected a Raft stream because it does not know this
	// node as a member. Errors that wrap it also match [hawser.ErrPermissionDenied].
	ErrNotMember = errors.New("not a member")

	errSilent    = errors.New("connection closed before any data was received")
	errNotHawser = errors.New("the remote side is not a peer port, or uses an unknown protocol")
)

// WrongNodeError means that a different node answered at the dialed address, so the address is out
// of date. It matches [hawser.ErrUnavailable].
type WrongNodeError struct {
	Address string
	// Dialed is the expected node ID, and Found is the ID of the node that answered.
	Dialed, Found string
}

// Error implements error.
func (e *WrongNodeError) Error() string {
	return fmt.Sprintf("dial peer %s: expected node %q, found node %q", e.Address, e.Dialed, e.Found)
}

// HawserCode returns [hawser.CodeUnavailable].
func (e *WrongNodeError) HawserCode() hawser.Code { return hawser.CodeUnavailable }

// Is reports whether target is [hawser.ErrUnavailable].
func (e *WrongNodeError) Is(target error) bool { return target == hawser.ErrUnavailable }

// dialError returns the error for a failed dial to addr.
func dialError(code hawser.Code, addr, msg string, err error) error {
	return &hawser.Error{Code: code, Op: "dial peer", Key: addr, Msg: msg, Err: err}
}

// verdict is the acceptor's final byte in a handshake. The values are part of the wire protocol, so
// only append new ones.
type verdict uint8

const (
	verdictOK           verdict = 0
	verdictWrongCluster verdict = 1
	verdictNotMember    verdict = 2
	verdictNoRaftYet    verdict = 3
	verdictBusy         verdict = 4
)

// err returns the error that the dialer reports when the other node ends the handshake with result
// v. It returns nil for verdictOK.
func (v verdict) err(addr string, ours, theirs Identity) error {
	switch v {
	case verdictOK:
		return nil
	case verdictWrongCluster:
		return dialError(hawser.CodePermissionDenied, addr, fmt.Sprintf("node %s refused node %s", theirs, ours), ErrWrongCluster)
	case verdictNotMember:
		return dialError(hawser.CodePermissionDenied, addr,
			fmt.Sprintf("node %q refused a raft stream from unknown node %q", theirs.NodeID, ours.NodeID), ErrNotMember)
	case verdictNoRaftYet:
		return dialError(hawser.CodePermissionDenied, addr,
			fmt.Sprintf("node %s refused a raft stream from node %s: both must belong to the same cluster", theirs, ours), ErrWrongCluster)
	case verdictBusy:
		return dialError(hawser.CodeUnavailable, addr, fmt.Sprintf("node %q has too many connections or is closing", theirs.NodeID), nil)
	}
	return dialError(hawser.CodeUnavailable, addr, fmt.Sprintf("node %q refused the connection with unknown reason code %d", theirs.NodeID, v), nil)
}

// reason describes the handshake result v for the log of the accepting node.
func (v verdict) reason(ours, remote Identity) string {
	switch v {
	case verdictOK:
		return "accepted"
	case verdictWrongCluster:
		return fmt.Sprintf("node %s dialed node %s", remote, ours)
	case verdictNotMember:
		return fmt.Sprintf("raft stream from node %q, which is not a member", remote.NodeID)
	case verdictNoRaftYet:
		return fmt.Sprintf("raft stream from node %s to node %s", remote, ours)
	case verdictBusy:
		return fmt.Sprintf("too many connections, or closing: %s", remote.NodeID)
	}
	return fmt.Sprintf("verdict %d", uint8(v))
}
