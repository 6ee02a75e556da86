// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package datadir

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
)

const (
	// format is the format version of node.json.
	format = 1
	// encryptedFormat is the format version for a node with encrypted files. Only the number
	// differs, so that earlier binaries reject the directory.
	encryptedFormat = 2

	maxRefused = 64
	maxBook    = 4 * MaxMembers
)

// State is the content of node.json. A [Store] copies it in and out, so callers may keep and modify
// their values.
type State struct {
	Format int `json:"format"`
	// Node is the ServerID. It is generated with the directory and never changes.
	Node string `json:"node"`
	// ClusterID identifies the cluster that the node belongs to. It is set when the node joins a
	// cluster, or gets Raft state as an initial member. It is zero until then, and never changes
	// afterwards.
	ClusterID ClusterID `json:"cluster_id"`
	// Generation is the cluster's generation. It is zero if and only if ClusterID is zero.
	Generation uint64 `json:"generation"`
	// Started is set if Raft state exists, or once existed, under ClusterID.
	Started bool `json:"started"`
	// Promise is the newest bootstrap promise, or nil. Once ClusterID is set, it is only a
	// historical record.
	Promise *Promise `json:"promise,omitempty"`
	// Refused lists, in ascending order, the cluster IDs of the promises that the node has replaced
	// with newer promises. The node never runs Raft under these IDs again.
	Refused []ClusterID `json:"refused,omitempty"`
	// Book lists the known peer addresses, sorted by ID.
	Book []Address `json:"book,omitempty"`
}

// NewState returns the state of a node that does not belong to a cluster yet.
func NewState(nodeID string) State { return State{Format: format, Node: nodeID} }

// Promise is a node's durable commitment to bootstrap a cluster with other nodes.
type Promise struct {
	ClusterID  ClusterID `json:"cluster_id"`
	Generation uint64    `json:"generation"`
	// StartLine lists the initial peer addresses that the node was started with, in ascending
	// order.
	StartLine []string `json:"start_line"`
	// Members lists the initial members, in the order of their addresses.
	Members []Address `json:"members"`
	// Coordinator is the initial member at the lowest address.
	Coordinator Address `json:"coordinator"`
}

// Clone returns a deep copy of p, or nil if p is nil.
func (p *Promise) Clone() *Promise {
	if p == nil {
		return nil
	}
	c := *p
	c.StartLine, c.Members = slices.Clone(p.StartLine), slices.Clone(p.Members)
	return &c
}

// Equal reports whether all fields of p and q are equal.
func (p *Promise) Equal(q *Promise) bool {
	return p.ClusterID == q.ClusterID && p.Generation == q.Generation && slices.Equal(p.StartLine, q.StartLine) &&
		slices.Equal(p.Members, q.Members) && p.Coordinator == q.Coordinator
}

// Voters returns the IDs of the initial members.
func (p *Promise) Voters() []string {
	ids := make([]string, len(p.Members))
	for i, m := range p.Members {
		ids[i] = m.ID
	}
	return ids
}

// Identity returns the cluster ID and generation under which the node runs Raft. That is the
// cluster it belongs to, or else the cluster it has promised, or else zero.
func (s State) Identity() (ClusterID, uint64) {
	switch {
	case !s.ClusterID.IsZero():
		return s.ClusterID, s.Generation
	case s.Promise != nil:
		return s.Promise.ClusterID, s.Promise.Generation
	}
	return ClusterID{}, 0
}

// Encrypted reports whether the node's files are encrypted.
func (s State) Encrypted() bool { return s.Format == encryptedFormat }

// Encrypt records that the node's files are encrypted.
func (s *State) Encrypt() { s.Format = encryptedFormat }

// IsInitialMember reports whether id is a member of the node's current promise. Before the first
// configuration exists, Raft communicates only with these nodes.
func (s State) IsInitialMember(id string) bool {
	return s.Promise != nil && (s.ClusterID.IsZero() || s.ClusterID == s.Promise.ClusterID) &&
		slices.Contains(s.Promise.Voters(), id)
}

// MaxPromised returns the highest cluster ID that the node has ever promised.
func (s State) MaxPromised() ClusterID {
	var floor ClusterID
	if len(s.Refused) > 0 {
		floor = s.Refused[len(s.Refused)-1]
	}
	if s.Promise != nil && s.Promise.ClusterID.Compare(floor) > 0 {
		floor = s.Promise.ClusterID
	}
	return floor
}

// Refuse records that the node must never run Raft under id again. When the list is full, Refuse
// drops the lowest IDs. The node still cannot promise to join a dropped ID, because that ID is
// lower than MaxPromised.
func (s *State) Refuse(id ClusterID) {
	at, found := slices.BinarySearchFunc(s.Refused, id, ClusterID.Compare)
	if found {
		return
	}
	s.Refused = slices.Insert(s.Refused, at, id)
	if extra := len(s.Refused) - maxRefused; extra > 0 {
		s.Refused = slices.Delete(s.Refused, 0, extra)
	}
}

// Refuses reports whether the node must never run Raft under the cluster ID again.
func (s State) Refuses(id ClusterID) bool { return slices.Contains(s.Refused, id) }

// Clone returns a deep copy of s.
func (s State) Clone() State {
	s.Promise = s.Promise.Clone()
	s.Refused, s.Book = slices.Clone(s.Refused), slices.Clone(s.Book)
	return s
}

// equalExceptBook reports whether s and other are equal except for their address books.
func (s State) equalExceptBook(other State) bool {
	s.Book, other.Book = nil, nil
	return reflect.DeepEqual(s, other)
}

// Validate checks the invariants of the state.
func (s State) Validate() error {
	if s.Format != format && s.Format != encryptedFormat {
		return fmt.Errorf("invalid format %d, expected %d or %d", s.Format, format, encryptedFormat)
	}
	if err := CheckNodeID(s.Node); err != nil {
		return err
	}
	if s.ClusterID.IsZero() != (s.Generation == 0) || s.Started && s.ClusterID.IsZero() {
		return errors.New("the fields cluster_id, generation and started are inconsistent")
	}
	if s.Promise != nil {
		if err := s.Promise.Validate(); err != nil {
			return fmt.Errorf("promise: %w", err)
		}
	}
	if len(s.Refused) > maxRefused || !slices.IsSortedFunc(s.Refused, ClusterID.Compare) {
		return errors.New("the list of refused clusters is too long or not sorted")
	}
	if len(s.Book) > maxBook {
		return fmt.Errorf("the address book has %d entries, at most %d are allowed", len(s.Book), maxBook)
	}
	for i, a := range s.Book {
		if err := CheckAddress(a); err != nil {
			return fmt.Errorf("address book: %w", err)
		}
		if i > 0 && s.Book[i-1].ID >= a.ID {
			return errors.New("the address book is not sorted")
		}
	}
	return nil
}

// Validate checks the invariants of the promise.
func (p *Promise) Validate() error {
	if p.ClusterID.IsZero() || p.Generation == 0 {
		return errors.New("the cluster ID or the generation is missing")
	}
	if len(p.Members) == 0 || len(p.Members) > MaxInitialPeers || len(p.Members) != len(p.StartLine) {
		return fmt.Errorf("has %d members and %d addresses", len(p.Members), len(p.StartLine))
	}
	seen := map[string]bool{}
	for i, m := range p.Members {
		if err := CheckAddress(m); err != nil {
			return err
		}
		if m.Peer != p.StartLine[i] || i > 0 && p.StartLine[i-1] >= m.Peer {
			return errors.New("the members do not match the initial peers, or are not sorted")
		}
		if seen[m.ID] {
			return fmt.Errorf("duplicate member %s", m.ID)
		}
		seen[m.ID] = true
	}
	if p.Coordinator != p.Members[0] {
		return fmt.Errorf("coordinator %s is not the member at the lowest address", p.Coordinator.ID)
	}
	return nil
}
