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

// unknownAddress stands for a caller whose address cannot be found out.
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

// SourceFor returns a context that says who asks for a command, if the command can have a note.
func SourceFor(ctx context.Context, c fsm.Command) context.Context {
	if _, isNoted := c.(audit.Noted); !isNoted || ctx.Value(instanceKey{}) != nil {
		return ctx
	}
	return withSource(ctx)
}

// Source returns a context that says who makes a call, if the trail records that call. Of saves it
// records only those by force. req is nil for a stream.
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

// withSource returns a context that says who calls, and names the instance to the node that the
// call is handed on to. The guard of access hands on the rest.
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
