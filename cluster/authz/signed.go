// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package authz

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"time"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm/access"
	"github.com/hawserdb/hawser/internal/auth"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// A signature lets its holder read one stream with the permissions of its issuer. It is the
// unpadded base64url form of:
//
//	expiry   8 bytes, Unix milliseconds
//	created  8 bytes, the time of the agent's first version in Unix nanoseconds, or 0
//	proof    1 byte, the issuer's auth.Proof
//	issuer   the ID of the issuer's token, the identity in its certificate, or nothing
//	mac      HMAC-SHA256 of the stream's name and the fields above
const signatureHead = 17

var signatureEncoding = base64.RawURLEncoding.Strict()

// These errors about signed URLs reveal neither the signature nor the identity that issued it.
var (
	errBadSignature = signatureError(hawser.CodeUnauthenticated, "the URL's signature is not valid for this stream; request a new URL")
	errURLExpired   = signatureError(hawser.CodeUnauthenticated, "the signed URL has expired; request a new URL")
	errURLRevoked   = signatureError(hawser.CodePermissionDenied, "the issuer of the signed URL may no longer read this stream; request a new URL")
)

func signatureError(code hawser.Code, msg string) error {
	return &hawser.Error{Code: code, Op: "follow stream", Msg: msg}
}

// appendMAC appends the MAC of a signature's fields to dst.
func appendMAC(dst, key []byte, id hawser.AgentID, fields []byte) []byte {
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte("stream\x00" + id.Namespace + "\x00" + id.Name + "\x00"))
	mac.Write(fields)
	return mac.Sum(dst)
}

// Sign returns a signature for the stream id in the name of the caller of ctx, and the time at
// which it expires. created is the time of the agent's first version, or 0 if it has no version.
func (g *Guard) Sign(ctx context.Context, key []byte, id hawser.AgentID, created int64, ttl time.Duration) (signature string, expires time.Time) {
	expires = g.cfg.Now().Add(ttl).Truncate(time.Millisecond)
	fields := binary.BigEndian.AppendUint64(nil, uint64(expires.UnixMilli()))
	fields = binary.BigEndian.AppendUint64(fields, uint64(created))
	switch c := callerOf(ctx); {
	case c == nil || c.Proof == auth.Nothing:
		fields = append(fields, byte(auth.Nothing))
	case c.Proof == auth.Token:
		token := g.current.Load().tokens[c.hash]
		fields = append(append(fields, byte(auth.Token)), token.ID[:]...)
	default:
		fields = append(append(fields, byte(c.Proof)), c.Identity...)
	}
	return signatureEncoding.EncodeToString(appendMAC(fields, key, id, fields)), expires
}

// Permit is the authorization of a reader whose call does not arrive through gRPC.
type Permit struct {
	// Created is the time of the first version of the agent for which the reader's URL was signed.
	// It is 0 if the reader has no signature, or if the agent had no version.
	Created int64

	guard  *Guard
	caller *caller
	// expires is the expiry of the reader's signature, or zero if the reader has none.
	expires time.Time
}

// AdmitReader authorizes a reader by its credentials. The returned context carries the caller, even
// after an error.
func (g *Guard) AdmitReader(ctx context.Context, b wire.Behalf, req *hawserv1.FollowStreamRequest) (context.Context, *Permit, error) {
	c := &caller{Address: b.Address, authorization: b.Authorization}
	c.setCertificateIdentity(b.Name)
	g.readToken(ctx, c)
	_, err := g.admit(ctx, c, hawserv1.Streams_FollowStream_FullMethodName, req)
	return auth.With(ctx, c.Caller), &Permit{guard: g, caller: c}, err
}

// AdmitSigned is like [Guard.AdmitReader] for a reader at address that presents a signature. key is
// nil if the cluster has never signed a URL.
func (g *Guard) AdmitSigned(ctx context.Context, address string, key []byte, signature string, req *hawserv1.FollowStreamRequest) (context.Context, *Permit, error) {
	c := &caller{Address: address}
	raw, err := signatureEncoding.DecodeString(signature)
	fields := raw[:max(len(raw)-sha256.Size, 0)]
	id := hawser.AgentID{Namespace: req.GetAgent().GetNamespace(), Name: req.GetAgent().GetName()}
	if err != nil || key == nil || len(fields) < signatureHead || !hmac.Equal(raw[len(fields):], appendMAC(nil, key, id, fields)) {
		return auth.With(ctx, c.Caller), nil, errBadSignature
	}
	p := &Permit{guard: g, caller: c, expires: time.UnixMilli(int64(binary.BigEndian.Uint64(fields)))}
	p.Created = int64(binary.BigEndian.Uint64(fields[8:]))
	switch issuer := fields[signatureHead:]; auth.Proof(fields[signatureHead-1]) {
	case auth.Token:
		g.readTokenID(ctx, c, access.TokenID(issuer))
	case auth.Certificate:
		c.setCertificateIdentity(string(issuer))
	case auth.Nothing:
	}
	_, err = g.admit(ctx, c, hawserv1.Streams_FollowStream_FullMethodName, req)
	return auth.With(ctx, c.Caller), p, p.verdict(err)
}

// readTokenID sets the caller's identity from the token with the given ID, if that token exists.
func (g *Guard) readTokenID(ctx context.Context, c *caller, id access.TokenID) {
	p := g.current.Load()
	hash, isKnown := p.tokenHashes[id]
	if !isKnown {
		var isNewest bool
		p, isNewest = g.newest(ctx)
		hash, isKnown = p.tokenHashes[id]
		c.isUnsure = !isKnown && !isNewest
	}
	if isKnown {
		c.hash, c.Identity, c.Proof = hash, p.tokens[hash].Identity, auth.Token
	}
}

// Identity returns the identity under which the reader reads, or "" while access control is off.
func (p *Permit) Identity() string {
	if !p.guard.Enforced() {
		return ""
	}
	return p.caller.Identity
}

// Check returns an error if the reader may no longer read. It does not block.
func (p *Permit) Check() error {
	g, c := p.guard, p.caller
	rules := g.current.Load()
	if !rules.enforced {
		return p.verdict(nil)
	}
	err := rules.decide(c, c.row, c.request, g.cfg.Now())
	if err == nil && g.freshness.check() {
		err = staleRulesError(c.row, nil)
	}
	return p.verdict(err)
}

// verdict returns the error to report to the reader of an output stream. decided is the result of
// checking the access rules for that reader.
func (p *Permit) verdict(decided error) error {
	switch {
	case p.expires.IsZero():
		return decided
	case !p.guard.cfg.Now().Before(p.expires):
		return errURLExpired
	case decided == nil:
		return nil
	case errors.Is(decided, hawser.ErrUnavailable): // replace the error, because its message may name the identity that signed the URL
		return staleRulesError(p.caller.row, nil)
	}
	return errURLRevoked
}
