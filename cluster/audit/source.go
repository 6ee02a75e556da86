// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package audit

import (
	"context"
	"net"
	"path"

	"google.golang.org/grpc/peer"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/audit"
	"github.com/hawserdb/hawser/internal/auth"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// unknownAddress is recorded for a caller whose address cannot be determined.
const unknownAddress = "unknown"

type instanceKey struct{}

func instanceOf(ctx context.Context) string {
	instance, _ := ctx.Value(instanceKey{}).(string)
	return instance
}

// recorded lists the methods whose commands have notes, except the methods that call [SourceFor].
var recorded = map[string]bool{
	hawserv1.State_Delete_FullMethodName: true, hawserv1.State_Rollback_FullMethodName: true, hawserv1.State_SetRetention_FullMethodName: true,
	hawserv1.State_SaveParts_FullMethodName: true, hawserv1.State_SaveAll_FullMethodName: true, hawserv1.Cuts_RollbackTo_FullMethodName: true,
	hawserv1.Archive_Export_FullMethodName: true, hawserv1.Archive_Import_FullMethodName: true,
}

// SourceFor returns a context that carries the caller's details, if the command can have a note.
func SourceFor(ctx context.Context, c fsm.Command) context.Context {
	if _, isNoted := c.(audit.Noted); !isNoted || ctx.Value(instanceKey{}) != nil {
		return ctx
	}
	return withSource(ctx)
}

// Source returns a context that carries the caller's details, if the call is audited. A save is
// audited only if it is forced. req is nil for a stream.
func Source(ctx context.Context, method string, req any) context.Context {
	if save, ok := req.(*hawserv1.SaveRequest); ok {
		if !save.GetForce() {
			return ctx
		}
	} else if !recorded[method] && path.Dir(method) != "/"+hawserv1.Cluster_ServiceDesc.ServiceName {
		return ctx
	}
	return withSource(ctx)
}

// withSource returns a context that carries the caller's details, and propagates the instance name
// if the call is forwarded. Package authz propagates the other details.
func withSource(ctx context.Context) context.Context {
	instance := wire.Instance(ctx)
	who := auth.From(ctx)
	if p, ok := peer.FromContext(ctx); who.Address == "" && ok {
		who.Address = hostOf(p.Addr)
	}
	if who.Address == "" {
		who.Address = unknownAddress
	}
	ctx = context.WithValue(auth.With(ctx, who), instanceKey{}, instance)
	return wire.WithInstance(ctx, instance)
}

func hostOf(addr net.Addr) string {
	host, _, err := net.SplitHostPort(addr.String())
	if err != nil {
		return addr.String()
	}
	return host
}
