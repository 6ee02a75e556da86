// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/condition"
	"github.com/hawserdb/hawser/cluster/consensus"
	"github.com/hawserdb/hawser/cluster/monitor"
	"github.com/hawserdb/hawser/cluster/propose"
	"github.com/hawserdb/hawser/fsm"
)

// Halt halts n, as a failed component would.
func Halt(n *Node, err error) { n.halt(err) }

// Digest returns the digest of n's state.
func Digest(ctx context.Context, n *Node) (hawser.Hash, error) { return n.machine.Digest(ctx) }

// AskToStand makes n ask voter to start an election against the leader of term, as a slow leader
// does.
func AskToStand(ctx context.Context, n *Node, voter string, term uint64) error {
	if err := n.checkJoined(); err != nil {
		return err
	}
	return n.requestCampaign(ctx, voter, term)
}

// Term returns n's Raft term and node ID.
func Term(n *Node) (term uint64, id string) {
	if !n.hasJoined() {
		return 0, n.id
	}
	return fromRaft(n.replica, (*consensus.Replica).ElectionState).Term, n.id
}

// WithoutLeader returns n's findings for the condition leader-missing.
func WithoutLeader(n *Node) []condition.Finding {
	if !n.hasJoined() {
		return nil
	}
	return monitor.LeaderMissing(n.snapshot())
}

// CheckCertificate exports checkCertificate for tests.
func (c Config) CheckCertificate(now time.Time) error { return c.checkCertificate(now) }

// Submit proposes a command at n, which must be the leader.
func Submit(ctx context.Context, n *Node, c fsm.Command) (fsm.Result, error) {
	return n.proposer.Submit(ctx, c)
}

// Proposed returns the statistics of n's proposer.
func Proposed(n *Node) propose.Stats { return n.proposer.Stats() }

// Machine returns n's state machine.
func Machine(n *Node) *fsm.Machine { return n.machine }

// Reach returns n's term and the index of the last entry in its log or its state.
func Reach(n *Node) (term, last uint64) {
	last, _ = n.lastAndApplied()
	return fromRaft(n.replica, (*consensus.Replica).ElectionState).Term, last
}

// IsEncrypted reports whether n has verified that all its files are encrypted with the newest key.
func IsEncrypted(n *Node) bool {
	share := n.encryption.progress.Load()
	return share != nil && share.Newest > 0 && share.Remaining() == 0 && n.keys.IsSettled()
}

// EncryptionKeyID returns the id of the operator's key that a node uses.
func EncryptionKeyID(n *Node) string { return n.keys.SecretID() }

// Secrets returns the number of cluster secrets that n accepts.
func Secrets(n *Node) int {
	if n.secret.current.Load().Next == nil {
		return 1
	}
	return 2
}

// SecretRefusedBy returns the members that refuse the secret of n.
func SecretRefusedBy(n *Node) []string { return n.secretRefusedBy() }

// SecretIgnored returns why n does not use its secret file.
func SecretIgnored(n *Node) string { return n.secret.ignoredReason() }

// PeerAddressOf returns the address of other in the address book of n.
func PeerAddressOf(n, other *Node) string {
	address, _ := n.addressBook.Resolve(other.id)
	return address
}
