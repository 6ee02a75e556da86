// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package peer

import (
	"encoding/hex"
	"fmt"

	"github.com/hawserdb/hawser"
)

// MaxNodeID is the maximum length of a node ID in bytes.
const MaxNodeID = 64

// Identity identifies a node. A remote identity is only claimed by the other side, and is trusted
// because that side knows the secret.
type Identity struct {
	// ClusterID is the node's cluster, or zero if it has none yet.
	ClusterID [16]byte
	// NodeID is the ServerID: 1 to [MaxNodeID] bytes of printable ASCII
	// without spaces.
	NodeID string
	// BootID is a random number that identifies the process, or 0 if unknown.
	BootID uint64
}

// HasCluster reports whether the node belongs to a cluster.
func (i Identity) HasCluster() bool { return i.ClusterID != [16]byte{} }

// String returns the identity for logs and errors.
func (i Identity) String() string {
	return fmt.Sprintf("%s of %s", i.NodeID, clusterName(i.ClusterID))
}

func clusterName(id [16]byte) string {
	if id == [16]byte{} {
		return "no cluster"
	}
	return "cluster " + hex.EncodeToString(id[:])
}

func checkNodeID(id string) error {
	bad := func(why string) error {
		return &hawser.Error{Code: hawser.CodeInvalid, Op: "node id", Key: id[:min(len(id), MaxNodeID)], Msg: why}
	}
	switch {
	case id == "":
		return bad("is empty")
	case len(id) > MaxNodeID:
		return bad(fmt.Sprintf("is longer than %d bytes", MaxNodeID))
	}
	for i := range len(id) {
		if id[i] <= ' ' || id[i] > '~' {
			return bad("must contain only printable ASCII without spaces")
		}
	}
	return nil
}
