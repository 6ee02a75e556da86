// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package audit

import (
	"cmp"
	"context"
	"net"
	"path"
	"strings"
	"unicode/utf8"

	"google.golang.org/grpc/peer"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/audit"
	"github.com/hawserdb/hawser/internal/auth"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// maxText is the maximum length of a text in an audit note. Names have their own limits.
const maxText = 512

// Of returns the audit note for a command, or nil if the command is not audited. The caller is
// taken from ctx. A leader job has no caller.
func Of(ctx context.Context, c fsm.Command) *audit.Note {
	noted, ok := c.(audit.Noted)
	if !ok {
		return nil
	}
	n := noted.Note()
	if n == nil {
		return nil
	}
	setCaller(ctx, n)
	n.Aside = n.Address == ""
	return n
}

// setCaller copies the caller in ctx to n.
func setCaller(ctx context.Context, n *audit.Note) {
	who := auth.From(ctx)
	n.Identity, n.Address = clip(who.Identity), clip(who.Address)
	if who.Proof != auth.Nothing {
		n.Proof = who.Proof.String()
	}
	n.Instance = clip(instanceOf(ctx))
	n.Detail = clip(n.Detail)
}

// clip truncates untrusted text to maxText and makes it valid UTF-8.
func clip(s string) string {
	if len(s) <= maxText && utf8.ValidString(s) {
		return s
	}
	return strings.ToValidUTF8(s[:min(len(s), maxText)], "")
}

// OfMembers returns the audit note for an administrative request that is not a command, such as a
// membership change, or nil for any other request. err is the request's failure, or nil if it has
// not failed.
func OfMembers(ctx context.Context, request any, err error) *audit.Note {
	n := &audit.Note{Code: hawser.CodeOf(err), Aside: err != nil}
	switch r := request.(type) {
	case *hawserv1.PromoteRequest:
		n.Action, n.Detail = "promote node", r.GetNode()
	case *hawserv1.RemoveRequest:
		n.Action, n.Detail = "remove node", r.GetNode()+forced(r.GetForce())
	case *hawserv1.TransferLeadershipRequest:
		n.Action, n.Detail = "transfer leadership", r.GetNode()
	case *hawserv1.FinishUpgradeRequest:
		n.Action = "finish upgrade"
	case *hawserv1.EndSessionsRequest:
		n.Action, n.Detail = "end sessions", cmp.Or(r.GetIdentity(), "anonymous")+" in "+cmp.Or(r.GetNamespace(), hawser.DefaultNamespace)
	default:
		return nil
	}
	setCaller(ctx, n)
	return n
}

func forced(force bool) string {
	if force {
		return ", by force"
	}
	return ""
}

// unknownAddress is recorded for a caller whose address cannot be determined.
const unknownAddress = "unknown"

type instanceKey struct{}

func instanceOf(ctx context.Context) string {
	instance, _ := ctx.Value(instanceKey{}).(string)
	return instance
}

// recorded lists the methods whose commands get an audit note. It omits the methods whose handlers
// call [SourceFor].
var recorded = map[string]bool{
	hawserv1.State_Delete_FullMethodName: true, hawserv1.State_Rollback_FullMethodName: true, hawserv1.State_SetRetention_FullMethodName: true,
	hawserv1.State_SaveParts_FullMethodName: true, hawserv1.State_SaveAll_FullMethodName: true, hawserv1.Cuts_RollbackTo_FullMethodName: true,
	hawserv1.Archive_Export_FullMethodName: true, hawserv1.Archive_Import_FullMethodName: true,
}

// SourceFor returns a context that carries the caller's details, if command c can be recorded in
// the audit log.
func SourceFor(ctx context.Context, c fsm.Command) context.Context {
	if _, isNoted := c.(audit.Noted); !isNoted || ctx.Value(instanceKey{}) != nil {
		return ctx
	}
	return withSource(ctx)
}

// Source returns a context that carries the caller's details, if the call is audited. A save is
// audited only if it is forced or restores an archived version. req is nil for a stream.
func Source(ctx context.Context, method string, req any) context.Context {
	if save, ok := req.(*hawserv1.SaveRequest); ok {
		if !save.GetForce() && save.GetRestored() == nil {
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
