// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package hawser

import (
	"encoding/hex"
	"fmt"
	"time"
)

// Revision counts the commands that changed the cluster. It orders everything
// that happened within one generation and serves as a read-your-writes token.
type Revision uint64

// Generation identifies one lifetime of a cluster. It starts as the Unix time of the bootstrap in
// seconds, and increases with each full restore. Zero means unknown.
type Generation uint64

// Hash is a SHA-256 digest.
type Hash [32]byte

// String returns the hash in hex.
func (h Hash) String() string { return hex.EncodeToString(h[:]) }

// VersionState indicates whether the content of a version can be restored.
type VersionState uint8

const (
	// VersionLive can be restored.
	VersionLive VersionState = iota + 1
	// VersionGone was removed by retention or delete.
	VersionGone
	// VersionBad was found corrupt and is never served.
	VersionBad
)

// String returns "live", "gone" or "bad".
func (s VersionState) String() string {
	switch s {
	case VersionLive:
		return "live"
	case VersionGone:
		return "gone"
	case VersionBad:
		return "bad"
	}
	return "unknown"
}

// Version describes one immutable saved state of an agent, without its
// content.
type Version struct {
	Agent AgentID
	// Number is the version's position in the agent's history, starting at 1. It never changes and
	// is never reused, even if the agent is deleted and recreated.
	Number uint64
	// Size is the length of the content in bytes.
	Size int64
	// SHA256 is the hash of the content.
	SHA256 Hash
	// Parent is the number of the preceding version, or 0 for the first version.
	Parent uint64
	// Epoch is the epoch of the claim under which the version was saved, or 0 without a claim.
	Epoch uint64
	// Instance is the process that saved the version.
	Instance string
	// Labels holds the caller's labels. It is nil if there are none.
	Labels      map[string]string
	ContentType string
	Schema      string
	// CreatedAt is taken from the cluster's clock, not from a machine's clock.
	CreatedAt time.Time
	Revision  Revision
	State     VersionState
	// StoredSize is the number of bytes stored for the version. It is 0 if the version shares
	// another version's content.
	StoredSize int64
	// Origin is the version whose content this version copies: a version of the same agent after a
	// rollback, or of another agent after a fork. It is zero for a save.
	Origin VersionRef
	// DerivedFrom lists the versions from which this version was computed: those that the writer
	// declared, and those that sent the messages that it consumed.
	DerivedFrom []VersionRef
	// Pinned versions are not removed by retention.
	Pinned bool
	// Txn is the id of the transaction that created the version, if any.
	Txn string
	// MovedMessages is set if the save consumed or sent messages. Archives preserve neither this
	// field nor Txn.
	MovedMessages bool
}

// VersionRef identifies a version of an agent.
type VersionRef struct {
	Agent  AgentID
	Number uint64
}

// IsZero reports whether r is the zero value.
func (r VersionRef) IsZero() bool { return r == VersionRef{} }

// String returns "namespace/name@number".
func (r VersionRef) String() string { return fmt.Sprintf("%s@%d", r.Agent, r.Number) }

// Agent describes an agent.
type Agent struct {
	ID AgentID
	// Head is the agent's highest version number.
	Head uint64
	// Version is the head version; nil when no live version is left.
	Version *Version
	// Versions counts the live versions. StoredSize is their stored size in bytes.
	Versions   uint64
	StoredSize int64
	CreatedAt  time.Time
	// Epoch is the ownership counter.
	Epoch uint64
	// Owner is the instance that owns the agent, if any.
	Owner string
	// Fenced is set if the agent rejects writes without a fence. A claim sets it, and it stays set
	// until the agent is explicitly unclaimed.
	Fenced bool
}

// Fence is the proof with which a holder shows that it still has a claim or a lock. Tokens are
// comparable only within one resource, where the higher token is newer.
type Fence struct {
	Resource string
	// Token is generation<<32 | epoch for a claim, generation<<32 | grant
	// number for a lock.
	Token uint64
}
