// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package authz

import (
	"context"
	"net"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/auth"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// caller is who makes a call, and how it was judged. Once the handler runs it does not change.
type caller struct {
	auth.Caller
	// authorization are the headers that came, for the leader, which looks at them itself.
	authorization []string
	hash          auth.Hash
	// isDirect says that the call came to this node, and not to another one that hands it on.
	isDirect bool
	// fault says what is wrong with the headers, empty for nothing. If isUnsure, the cluster may know the
	// token, and could not be asked.
	fault    string
	isUnsure bool

	// row and request are what was judged last, by the rules of policy.
	row     *Row
	request any
	policy  *policy
}

type callerKey struct{}

// callerOf returns who makes a call, nil for another node's own.
func callerOf(ctx context.Context) *caller {
	c, _ := ctx.Value(callerKey{}).(*caller)
	return c
}

// inProcess is the network of connections that begin in this process.
const inProcess = "bufconn"

// identify finds out who calls. behalf says that whoever is at the other end may speak for others.
func (g *Guard) identify(ctx context.Context, behalf bool) context.Context {
	c := &caller{isDirect: !behalf}
	from, ok := peer.FromContext(ctx)
	if ok && from.Addr.Network() == inProcess {
		behalf = true
	}
	if b, handedOn := wire.BehalfOf(ctx); behalf && handedOn {
		c.Address, c.authorization = b.Address, b.Authorization
		c.named(b.Name)
	} else {
		c.authorization = wire.Authorization(ctx)
		if ok {
			c.Address = hostOf(from.Addr)
			c.named(certified(from.AuthInfo))
		}
	}
	g.readToken(ctx, c)
	return context.WithValue(auth.With(ctx, c.Caller), callerKey{}, c)
}

// again returns the context of a call in a stream of the same caller, who is found out once for all
// calls. It returns false if the context is of no such stream, or the proof no longer counts.
func (g *Guard) again(ctx context.Context) (context.Context, bool) {
	c := callerOf(ctx)
	if c == nil || c.fault != "" {
		return ctx, false
	}
	if c.Proof == auth.Token {
		if t, ok := g.current.Load().tokens[c.hash]; !ok || t.Identity != c.Identity || !t.IsLive(g.cfg.Now().UnixNano()) {
			return ctx, false
		}
	}
	return context.WithValue(ctx, callerKey{}, &caller{Caller: c.Caller, authorization: c.authorization, hash: c.hash, isDirect: c.isDirect}), true
}

// named takes over the identity of a certificate.
func (c *caller) named(identity string) {
	if identity != "" {
		c.Identity, c.Proof = identity, auth.Certificate
	}
}

// readToken takes over the identity of a token, which counts more than a certificate.
func (g *Guard) readToken(ctx context.Context, c *caller) {
	if len(c.authorization) == 0 {
		return
	}
	c.Identity, c.Proof = "", auth.Nothing
	secret, isBearer := auth.Bearer(c.authorization[0])
	hash, isToken := auth.HashToken(secret)
	token, isKnown := g.current.Load().tokens[hash]
	if isToken && !isKnown {
		p, isNewest := g.newest(ctx)
		token, isKnown = p.tokens[hash]
		c.isUnsure = !isKnown && !isNewest
	}
	switch {
	case len(c.authorization) > 1:
		c.fault = "the call has several authorization headers; send one"
	case !isBearer:
		c.fault = "the authorization header is not \"Bearer TOKEN\""
	case !isToken:
		c.fault = "this is no token of Hawser, or not all of one; they begin with " + auth.TokenPrefix
	case !isKnown || !token.IsLive(g.cfg.Now().UnixNano()):
		c.fault = "the token is not known here, was revoked, or has expired"
	default:
		c.hash, c.Identity, c.Proof = hash, token.Identity, auth.Token
	}
}

// certified returns the identity of a verified client certificate, empty for none.
func certified(info credentials.AuthInfo) string {
	secure, ok := info.(credentials.TLSInfo)
	if !ok || len(secure.State.VerifiedChains) == 0 {
		return ""
	}
	return auth.CertificateName(secure.State.VerifiedChains[0][0])
}

// hostOf returns an address without its port.
func hostOf(addr net.Addr) string {
	if known, ok := addr.(interface{ Host() string }); ok {
		return known.Host()
	}
	host, _, err := net.SplitHostPort(addr.String())
	if err != nil {
		return ""
	}
	return host
}

// Identify returns a context that says who makes a call. At the port of other nodes, fromPeer,
// their own calls have no caller.
func (g *Guard) Identify(ctx context.Context, method string, fromPeer bool) context.Context {
	if fromPeer {
		if _, handedOn := wire.BehalfOf(ctx); !handedOn || !strings.HasPrefix(method, ofClients) {
			return ctx
		}
	} else if found, ok := g.again(ctx); ok {
		return found
	}
	return g.identify(ctx, fromPeer)
}

// ofClients begins the names of the methods that clients may call.
var ofClients = strings.TrimSuffix("/"+hawserv1.State_ServiceDesc.ServiceName, "State")

// Forward is the interceptor of calls to other nodes: it hands on who makes them.
func Forward(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	return invoke(forwarded(ctx), method, req, reply, cc, opts...)
}

// ForwardStream is Forward for streaming calls.
func ForwardStream(
	ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, stream grpc.Streamer, opts ...grpc.CallOption,
) (grpc.ClientStream, error) {
	return stream(forwarded(ctx), desc, cc, method, opts...)
}

func forwarded(ctx context.Context) context.Context {
	c := callerOf(ctx)
	if c == nil {
		return ctx
	}
	b := wire.Behalf{Address: c.Address, Authorization: c.authorization}
	if c.Proof == auth.Certificate {
		b.Name = c.Identity
	}
	return wire.OnBehalf(ctx, b)
}

// Who returns who shows these headers of HTTP, or why that is nobody. The certificate is the identity
// of a verified one, empty for none. While access control is off, everybody has the empty identity.
func (g *Guard) Who(ctx context.Context, authorization []string, certificate string) (identity string, isAdmin bool, err error) {
	if !g.Enforced() {
		return "", false, nil
	}
	c := &caller{authorization: authorization}
	c.named(certificate)
	g.readToken(ctx, c)
	p := g.current.Load()
	if err := p.checkProof(c, g.cfg.Now()); err != nil {
		if c.isUnsure {
			err = unsure(&Row{Action: "call"}, err)
		}
		return "", false, err
	}
	_, isAdmin = p.rules.Decide(c.Identity, auth.Admin, "", "")
	return c.Identity, isAdmin, nil
}

// MayReadAll reports whether whoever shows these headers may read the whole cluster; see [Guard.Who].
func (g *Guard) MayReadAll(ctx context.Context, authorization []string, certificate string) bool {
	identity, _, err := g.Who(ctx, authorization, certificate)
	return err == nil && (identity == "" || g.current.Load().seesAll(identity))
}
