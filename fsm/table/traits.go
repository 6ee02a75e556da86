// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package table

import "github.com/hawserdb/hawser"

// Traits describes how the machine and the node must handle a command. The zero value suits a small
// command that stores nothing new and needs no extra authorization. Pointers point into the
// command.
type Traits struct {
	// Bytes is the approximate size of the command's content. If Grows is set, the command is
	// rejected while the disks are full.
	Bytes int
	Grows bool
	// Shrinks marks a command that adds a version in order to remove data. While the disks are full,
	// such commands share a bounded reserve.
	Shrinks bool
	// Bulk marks part of a large transfer, which has lower priority than other commands.
	Bulk bool
	// DuringImport lets the command be applied while an archive is being restored.
	DuringImport bool
	// SetsAccess makes every node reload the tokens and rules.
	SetsAccess bool
	// Write names the operation, and Instance names the process that requested it. The cluster
	// history records both if a fence rejects the command.
	Write, Instance string

	// New is the name of an agent, resource, cut or prefix that the command may create.
	New NewName

	// Forces, if not nil, names an agent whose claim the command ends even if another instance
	// holds it.
	Forces *hawser.AgentID
	// The caller must own Lease and Session, if they are set. Namespace is the session's namespace.
	// If AnySession is set, an administrator may use another caller's session.
	Lease      *hawser.LeaseID
	Session    *hawser.SessionID
	Namespace  string
	AnySession bool
	// These fields determine what the node must authorize. Joins is a transaction that the caller
	// must be allowed to see. Decides is a transaction that the command changes, and Cut is a cut
	// that it changes. The caller needs the required role on every agent of that transaction or
	// cut.
	Joins, Decides *hawser.TxnID
	Cut            *hawser.AgentID

	// Parts holds the traits of each part of the command, such as a save of a SaveAll or a message
	// that a save sends. Only their fields New and Forces are used.
	Parts []Traits
}

// NewName is a name that the operation Op may store for the first time.
type NewName struct {
	Op string
	ID hawser.AgentID
	// Resource, IsCut and IsPrefix indicate that ID names a resource, a cut or a prefix instead of
	// an agent. At most one of them is set.
	Resource        *hawser.Resource
	IsCut, IsPrefix bool
}
