// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"
	"fmt"
	"net"
	"net/http"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/auth"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// secure has browsers treat whatever follows as data. A state may be a page with a script,
// which would otherwise run with the rights of this node's own pages.
func secure(h http.Header) {
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Content-Security-Policy", "default-src 'none'; sandbox")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Cache-Control", "private, no-cache")
}

// admit refuses a request that a web page may have sent through somebody's browser, and finds
// out who calls.
func (s *Server) admit(r *http.Request) (*http.Request, error) {
	if err := s.checkHost(r); err != nil {
		return r, err
	}
	if err := checkOrigin(r); err != nil && !s.isAllowed(r) {
		return r, err
	}
	if err := checkPath(r); err != nil {
		return r, err
	}
	r = r.WithContext(onBehalf(r))
	if s.cfg.Identify == nil {
		return r, nil
	}
	ctx, err := s.cfg.Identify(r)
	if err != nil {
		return r, err
	}
	return r.WithContext(ctx), nil
}

// checkOrigin refuses a request that a page of another site makes.
func checkOrigin(r *http.Request) error {
	// All methods count as writes here: no page of another site reads either.
	asWrite := http.Request{Method: http.MethodPost, Header: r.Header, Host: r.Host}
	if err := new(http.CrossOriginProtection).Check(&asWrite); err != nil {
		return refuse(hawser.CodePermissionDenied, r, "it comes from a page of another site; only programs, this node's own pages and the origins of --http-origin may call")
	}
	return nil
}

// checkVisit refuses a request for a file of the console as admit does, but for people who follow a link
// to it, from wherever: it holds nothing secret, and no page can frame it.
func (s *Server) checkVisit(r *http.Request) error {
	if err := s.checkHost(r); err != nil {
		return err
	}
	if r.URL.Path == "/" && r.Header.Get("Sec-Fetch-Dest") == "document" || s.isAllowed(r) {
		return nil
	}
	return checkOrigin(r)
}

// onBehalf returns a context whose calls to the node carry what the caller has shown. This server has
// no rights of its own: the node decides as if it had been called itself.
func onBehalf(r *http.Request) context.Context {
	b := wire.Behalf{Authorization: r.Header.Values("Authorization")}
	b.Address, _, _ = net.SplitHostPort(r.RemoteAddr)
	if r.TLS != nil && len(r.TLS.VerifiedChains) > 0 {
		b.Name = auth.CertificateName(r.TLS.VerifiedChains[0][0])
	}
	return wire.OnBehalf(context.WithValue(r.Context(), proofKey{}, wire.Behalf{Authorization: b.Authorization, Name: b.Name}), b)
}

// proofKey is the context key of what the caller has shown.
type proofKey struct{}

// checkHost refuses the name of another host.
func (s *Server) checkHost(r *http.Request) error {
	host, isKnown := auth.KnownHost(r.Host, s.cfg.Hosts)
	if isKnown {
		return nil
	}
	return refuse(hawser.CodePermissionDenied, r,
		fmt.Sprintf("%q is no name of this node; call it by its IP address, or start it with %s", host, hawser.Suggest("--http-host", nil, fmt.Sprintf("%.100s", host))))
}
