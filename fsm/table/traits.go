// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package table

import "github.com/hawserdb/hawser"

// Traits tell the machine and the node how to treat a command. The zero value fits a small command
// that stores nothing new and needs nobody's permission. Pointers point into the command.
type Traits struct {
	// Bytes is about how much content the command carries. Grows has it refused while the disks are full.
	Bytes int
	Grows bool
	// Bulk marks a part of something large, which gives way to other commands.
	Bulk bool
	// DuringImport lets the command be applied while an archive is being restored.
	DuringImport bool
	// SetsAccess has every node read the tokens and rules again.
	SetsAccess bool
	// Write and Instance name the change and its author in the cluster's history if a fence refuses it.
	Write, Instance string

	// New is a name that the command may bring into the state.
	New NewName

	// Forces is an agent whose claim the command ends by force.
	Forces *hawser.AgentID
	// Lease and Session, which is in Namespace, must be the caller's. AnySession frees administrators from that.
	Lease      *hawser.LeaseID
	Session    *hawser.SessionID
	Namespace  string
	AnySession bool
	// Joins is a transaction that the caller must be able to see. Decides and Cut need the caller's
	// role for each of their agents.
	Joins, Decides *hawser.TxnID
	Cut            *hawser.AgentID

	// Parts are the traits of the commands that the command holds. Only New and Forces count there.
	Parts []Traits
}

// NewName is a name that the operation Op may store for the first time.
type NewName struct {
	Op string
	ID hawser.AgentID
	// At most one of these is set, for a name that need not be an agent's.
	Resource        *hawser.Resource
	IsCut, IsPrefix bool
}
