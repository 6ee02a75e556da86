// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package wire

import (
	"context"
	"encoding/hex"
	"strconv"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/hawserdb/hawser"
)

// These gRPC metadata keys identify the original caller of a forwarded call. The behalf keys are
// trusted only from a node or from code in its process.
const (
	authorizationKey = "authorization"
	behalfNameKey    = "hawser-behalf-name"
	behalfFromKey    = "hawser-behalf-from"
)

// Behalf identifies the original caller of a forwarded call.
type Behalf struct {
	// Name is the identity from a verified certificate, and Address is the caller's address. Either
	// may be empty.
	Name, Address string
	// Authorization holds the caller's authorization headers, which the receiving node verifies
	// itself.
	Authorization []string
}

// OnBehalf returns a context whose outgoing calls are made on behalf of b.
func OnBehalf(ctx context.Context, b Behalf) context.Context {
	pairs := []string{behalfNameKey, b.Name, behalfFromKey, b.Address}
	for _, header := range b.Authorization {
		pairs = append(pairs, authorizationKey, header)
	}
	return metadata.AppendToOutgoingContext(ctx, pairs...)
}

// BehalfOf returns the original caller of an incoming call, and reports whether the call names one.
func BehalfOf(ctx context.Context) (b Behalf, ok bool) {
	names, addresses := metadata.ValueFromIncomingContext(ctx, behalfNameKey), metadata.ValueFromIncomingContext(ctx, behalfFromKey)
	if len(names) != 1 || len(addresses) != 1 {
		return Behalf{Authorization: Authorization(ctx)}, false
	}
	return Behalf{Name: names[0], Address: addresses[0], Authorization: Authorization(ctx)}, true
}

// Authorization returns the authorization headers of an incoming call.
func Authorization(ctx context.Context) []string {
	return metadata.ValueFromIncomingContext(ctx, authorizationKey)
}

// clusterKey is the gRPC metadata key for the hex ID of the cluster that a call is meant for.
const clusterKey = "hawser-cluster"

// ClusterID is the random ID of a cluster. The zero value names no cluster.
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
	return ClusterID{}, &hawser.Error{Code: hawser.CodeInvalid, Op: "cluster", Key: s, Msg: "the cluster id must have 32 hex digits; \"hawser cluster status\" shows the id"}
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

// TargetCluster returns the target cluster of an incoming call, or zero if the caller named none.
func TargetCluster(ctx context.Context) ClusterID {
	values := metadata.ValueFromIncomingContext(ctx, clusterKey)
	if len(values) == 0 {
		return ClusterID{}
	}
	id, _ := ParseCluster(values[0]) // an invalid ID counts as none
	return id
}

// InstanceKey is the gRPC metadata key for the calling instance. It is a binary key, so the value
// may be any text.
const InstanceKey = "hawser-instance-bin"

// WithInstance returns a context whose outgoing calls name instance as the caller, unless ctx
// already names one.
func WithInstance(ctx context.Context, instance string) context.Context {
	if out, _ := metadata.FromOutgoingContext(ctx); instance == "" || len(out.Get(InstanceKey)) > 0 {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, InstanceKey, instance)
}

// Instance returns the calling instance of an incoming call, or "" if it names none.
func Instance(ctx context.Context) string {
	if values := metadata.ValueFromIncomingContext(ctx, InstanceKey); len(values) > 0 {
		return values[0]
	}
	return ""
}

// idleTimeoutKey is the gRPC metadata key for a stream's idle timeout: the milliseconds that the
// caller waits without progress.
const idleTimeoutKey = "hawser-patience"

// ShortIdleTimeout is the idle timeout assumed for a caller that abandons any save slower than 10
// MB/s, even if the save is making progress. A node does not throttle such a caller's saves below
// twice that rate.
const ShortIdleTimeout = 1200 * time.Millisecond

// WithIdleTimeout returns a context whose outgoing calls send the idle timeout d to the node. A
// deadline cannot express this, because it would also end a call that is making progress.
func WithIdleTimeout(ctx context.Context, d time.Duration) context.Context {
	return metadata.AppendToOutgoingContext(ctx, idleTimeoutKey, strconv.FormatInt(max(d.Milliseconds(), 0), 10))
}

// IdleTimeout returns the idle timeout of an incoming call, capped at limit. It returns limit if the
// caller did not use [WithIdleTimeout].
func IdleTimeout(ctx context.Context, limit time.Duration) time.Duration {
	if d, ok := IdleTimeoutOf(ctx); ok {
		return min(d, limit)
	}
	return limit
}

// IdleTimeoutOf returns the first idle timeout that the caller set with [WithIdleTimeout], and reports
// whether there is one.
func IdleTimeoutOf(ctx context.Context) (d time.Duration, ok bool) {
	for _, value := range metadata.ValueFromIncomingContext(ctx, idleTimeoutKey) {
		if millis, err := strconv.ParseUint(value, 10, 32); err == nil {
			return time.Duration(millis) * time.Millisecond, true
		}
	}
	return 0, false
}

// StreamWithContext returns stream with its context replaced by ctx, for use in interceptors.
func StreamWithContext(ctx context.Context, stream grpc.ServerStream) grpc.ServerStream {
	return contextStream{stream, ctx}
}

type contextStream struct {
	grpc.ServerStream
	ctx context.Context //nolint:containedctx // stored here, because grpc.ServerStream has a Context method
}

// Context implements grpc.ServerStream.
func (w contextStream) Context() context.Context { return w.ctx }
