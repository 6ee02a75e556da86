// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package wire

import (
	"context"
	"encoding/hex"
	"sync/atomic"

	"google.golang.org/grpc/metadata"

	"github.com/hawserdb/hawser"
)

// clusterKey is the gRPC metadata key for the hex ID of the cluster that a call is meant for.
const clusterKey = "hawser-cluster"

// ClusterID is the random id of a cluster, zero for none.
type ClusterID [16]byte

// ClusterFromProto converts the ID in a response. It returns zero if the length is wrong.
func ClusterFromProto(id []byte) ClusterID {
	if len(id) != len(ClusterID{}) {
		return ClusterID{}
	}
	return ClusterID(id)
}

// ParseCluster parses the output of [ClusterID.String]. Errors match hawser.ErrInvalid.
func ParseCluster(s string) (ClusterID, error) {
	b, err := hex.DecodeString(s)
	if id := ClusterFromProto(b); err == nil && !id.IsZero() {
		return id, nil
	}
	return ClusterID{}, &hawser.Error{Code: hawser.CodeInvalid, Op: "cluster", Key: s, Msg: "an id has 32 hex digits; \"hawser cluster status\" shows it"}
}

// IsZero reports whether id names no cluster.
func (id ClusterID) IsZero() bool { return id == ClusterID{} }

// String returns 32 hex digits.
func (id ClusterID) String() string { return hex.EncodeToString(id[:]) }

// ForCluster returns a context whose outgoing calls name id as their target cluster.
func ForCluster(ctx context.Context, id ClusterID) context.Context {
	if id.IsZero() {
		return ctx
	}
	if _, has := metadata.FromOutgoingContext(ctx); has {
		return metadata.AppendToOutgoingContext(ctx, clusterKey, id.String())
	}
	last := lastHeaders.Load()
	if last == nil || last.id != id {
		last = &clusterHeaders{id, metadata.Pairs(clusterKey, id.String())}
		lastHeaders.Store(last)
	}
	return metadata.NewOutgoingContext(ctx, last.headers)
}

// clusterHeaders is a cluster ID with its outgoing metadata. It is immutable.
type clusterHeaders struct {
	id      ClusterID
	headers metadata.MD
}

// lastHeaders caches the most recent headers, because the clients in a process usually share one
// cluster.
var lastHeaders atomic.Pointer[clusterHeaders]

// MeantFor returns the target cluster of an incoming call, or zero if the caller named none.
func MeantFor(ctx context.Context) ClusterID {
	values := metadata.ValueFromIncomingContext(ctx, clusterKey)
	if len(values) == 0 {
		return ClusterID{}
	}
	id, _ := ParseCluster(values[0]) // an invalid ID counts as none
	return id
}
