// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package hawser

import (
	"crypto/sha256"
	"encoding/hex"
	"strconv"
	"strings"
)

// PreparedID is the name under which a participant prepares its part of a transaction in an
// external resource that supports two-phase commit, such as PostgreSQL's PREPARE TRANSACTION. It
// identifies the cluster, generation, transaction, agent and epoch, so any process that finds it
// can look up the outcome.
//
// Work prepared under the epoch of the recorded vote is committed or rolled back according to the
// decision. Work prepared under any other epoch is invalid and is rolled back.
type PreparedID struct {
	// Cluster is the first 8 hex digits of the cluster id.
	Cluster    string
	Generation Generation
	// Txn is the transaction id without the namespace, which is part of the hash in Agent.
	Txn string
	// Agent is the first 16 hex digits of the SHA-256 of namespace/name.
	Agent string
	// Epoch is the epoch of the participant's claim, or 0 without a claim.
	Epoch uint64
}

// NewPreparedID returns the id for an agent's part of a transaction.
func NewPreparedID(cluster [16]byte, generation Generation, txn TxnID, agent AgentID, epoch uint64) PreparedID {
	return PreparedID{Cluster: hex.EncodeToString(cluster[:4]), Generation: generation, Txn: txn.ID, Agent: agentHash(agent), Epoch: epoch}
}

func agentHash(agent AgentID) string {
	sum := sha256.Sum256([]byte(agent.String()))
	return hex.EncodeToString(sum[:8])
}

const preparedPrefix = "hawser"

// String returns "hawser:cluster:generation:txn:agent:epoch", at most 150 bytes
// of letters, digits, ':', '-', '_' and '.'.
func (p PreparedID) String() string {
	return strings.Join([]string{
		preparedPrefix, p.Cluster, strconv.FormatUint(uint64(p.Generation), 10), p.Txn, p.Agent, strconv.FormatUint(p.Epoch, 10),
	}, ":")
}

// ParsePreparedID parses the result of [PreparedID.String]. An error matches [ErrInvalid] and means
// that s belongs to another system.
func ParsePreparedID(s string) (PreparedID, error) {
	fields := strings.Split(s, ":")
	if len(fields) != 6 || fields[0] != preparedPrefix {
		return PreparedID{}, invalid("prepared id", shorten(s), "is not one of Hawser's")
	}
	generation, err := strconv.ParseUint(fields[2], 10, 64)
	epoch, epochErr := strconv.ParseUint(fields[5], 10, 64)
	p := PreparedID{Cluster: fields[1], Generation: Generation(generation), Txn: fields[3], Agent: fields[4], Epoch: epoch}
	if err != nil || epochErr != nil || !isHex(p.Cluster, 8) || !isHex(p.Agent, 16) || p.String() != s || (TxnID{DefaultNamespace, p.Txn}).Check() != nil {
		return PreparedID{}, invalid("prepared id", shorten(s), "is not one of Hawser's")
	}
	return p, nil
}

func isHex(s string, n int) bool {
	b, err := hex.DecodeString(s)
	return err == nil && len(s) == n && hex.EncodeToString(b) == s
}

// Of reports whether p belongs to the given cluster and agent.
func (p PreparedID) Of(cluster [16]byte, agent AgentID) bool {
	return p.Cluster == hex.EncodeToString(cluster[:4]) && p.Agent == agentHash(agent)
}
