// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"

	"golang.org/x/net/idna"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/auth"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// secure sets headers that make browsers treat the response as data. A state may contain an HTML
// page with a script. Without these headers, the script would run with the origin of this node's
// own pages.
func secure(h http.Header) {
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Content-Security-Policy", "default-src 'none'; sandbox")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Cache-Control", "private, no-cache")
}

// admit rejects a request that a web page may have forged through a user's browser, and identifies
// the caller.
func (s *Server) admit(r *http.Request) (*http.Request, error) {
	if hasMisplacedSignature(r) {
		return r, errMisplacedSignature
	}
	if isSigned(r) {
		return r, checkPath(r)
	}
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

// checkOrigin rejects cross-origin requests from browsers.
func checkOrigin(r *http.Request) error {
	// Check every request as if it were a write, because other sites must not read data either.
	asWrite := http.Request{Method: http.MethodPost, Header: r.Header, Host: r.Host}
	if err := new(http.CrossOriginProtection).Check(&asWrite); err != nil {
		return refuse(hawser.CodePermissionDenied, r, "cross-origin request denied; only non-browser clients, this node's own pages and the origins in --http-origin are allowed")
	}
	return nil
}

// checkVisit checks a request for a console file. It applies the same checks as admit, but lets
// users follow a link to the console from any site. That is safe because the console's page
// contains no secrets and no other page can frame it.
func (s *Server) checkVisit(r *http.Request) error {
	if err := s.checkHost(r); err != nil {
		return err
	}
	if r.URL.Path == "/" && r.Header.Get("Sec-Fetch-Dest") == "document" || s.isAllowed(r) {
		return nil
	}
	return checkOrigin(r)
}

// onBehalf returns a context whose calls to the node carry the caller's credentials. This server
// has no permissions of its own: the node authorizes each call as if the caller had made it
// directly.
func onBehalf(r *http.Request) context.Context {
	b := wire.Behalf{Authorization: r.Header.Values("Authorization")}
	b.Address, _, _ = net.SplitHostPort(r.RemoteAddr)
	if r.TLS != nil && len(r.TLS.VerifiedChains) > 0 {
		b.Name = auth.CertificateName(r.TLS.VerifiedChains[0][0])
	}
	return wire.OnBehalf(context.WithValue(r.Context(), credentialsKey{}, wire.Behalf{Authorization: b.Authorization, Name: b.Name}), b)
}

// credentialsKey is the context key for the caller's credentials.
type credentialsKey struct{}

// checkHost rejects a request whose Host is not a name of this node.
func (s *Server) checkHost(r *http.Request) error {
	host, isKnown := auth.KnownHost(r.Host, s.cfg.Hosts)
	if isKnown {
		return nil
	}
	if s.cfg.Certificate != nil && auth.CertifiedHost(host, s.cfg.Certificate(), r.TLS != nil) {
		return nil
	}
	instead := "the node's IP address"
	if r.TLS != nil {
		instead = "a name in the node's certificate"
	}
	return refuse(hawser.CodePermissionDenied, r,
		fmt.Sprintf("%q is not a known host name of this node; use %s, or start the node with %s", host, instead, hawser.Suggest("--http-host", nil, fmt.Sprintf("%.100s", host))))
}

// ParseOrigins returns origins such as https://app.example.com in the form in which browsers send
// them. Errors match hawser.ErrInvalid.
func ParseOrigins(texts []string) ([]string, error) {
	origins := make([]string, len(texts))
	for i, text := range texts {
		origin := strings.TrimSuffix(strings.ToLower(text), "/")
		u, err := url.Parse(origin)
		if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || origin != u.Scheme+"://"+u.Host || strings.Contains(origin, "*") {
			// The text may hold a password, so the error does not repeat it.
			return nil, hawser.Errorf(hawser.CodeInvalid, "", "",
				"origin %d is malformed; write https://HOST or http://HOST:PORT, without a path or a wildcard", i+1)
		}
		if host, err := ASCIIHost(u.Hostname()); err != nil {
			return nil, hawser.Errorf(hawser.CodeInvalid, "", "", "origin %d: %v", i+1, err)
		} else if host != u.Hostname() {
			origin = u.Scheme + "://" + strings.TrimSuffix(net.JoinHostPort(host, u.Port()), ":")
		}
		origins[i] = strings.TrimSuffix(origin, map[string]string{"http": ":80", "https": ":443"}[u.Scheme])
	}
	return origins, nil
}

// browserIDNA converts host names by the rules of the URL standard.
var browserIDNA = idna.New(idna.MapForLookup(), idna.BidiRule(), idna.StrictDomainName(false), idna.CheckHyphens(false))

// ASCIIHost returns an internationalized host name in the form that clients send, such as
// xn--bcher-kva.example for bücher.example. It returns an ASCII name unchanged.
func ASCIIHost(host string) (string, error) {
	if !strings.ContainsFunc(host, func(r rune) bool { return r >= utf8.RuneSelf }) {
		return host, nil
	}
	ascii, err := browserIDNA.ToASCII(host)
	if err != nil || !utf8.ValidString(host) {
		return "", fmt.Errorf("%q is not a valid international host name", host)
	}
	return ascii, nil
}

// isAllowed reports whether a request comes from a page of [Config.Origins].
func (s *Server) isAllowed(r *http.Request) bool {
	return slices.Contains(s.cfg.Origins, r.Header.Get("Origin"))
}

// shareWithOrigin sets the CORS headers that let a page of [Config.Origins] read the response,
// including an error response. If the request is a preflight, shareWithOrigin responds to it and
// returns true. It requires no token, because preflights carry none. Any page may read a signed URL.
func (s *Server) shareWithOrigin(w http.ResponseWriter, r *http.Request) (isAnswered bool) {
	h := w.Header()
	switch {
	case isSigned(r):
		h.Set("Access-Control-Allow-Origin", "*")
	case len(s.cfg.Origins) == 0:
		return false
	default:
		if h.Add("Vary", "Origin"); !s.isAllowed(r) {
			return false
		}
		h.Set("Access-Control-Allow-Origin", r.Header.Get("Origin"))
	}
	h.Set("Access-Control-Expose-Headers", "*")
	if r.Method != http.MethodOptions || r.Header.Get("Access-Control-Request-Method") == "" {
		return false
	}
	h.Set("Access-Control-Allow-Methods", "GET, HEAD, POST, PUT, DELETE")
	if isSigned(r) {
		h.Set("Access-Control-Allow-Methods", "GET, HEAD")
	}
	h.Set("Access-Control-Allow-Headers", "Authorization, *") // the wildcard does not cover Authorization
	h.Set("Access-Control-Max-Age", "600")
	w.WriteHeader(http.StatusNoContent)
	return true
}
