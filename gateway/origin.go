// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"

	"golang.org/x/net/idna"

	"github.com/hawserdb/hawser"
)

// ParseOrigins returns origins such as https://app.example.com in the form in which browsers send
// them. Errors match hawser.ErrInvalid.
func ParseOrigins(texts []string) ([]string, error) {
	origins := make([]string, len(texts))
	for i, text := range texts {
		origin := strings.TrimSuffix(strings.ToLower(text), "/")
		u, err := url.Parse(origin)
		if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || origin != u.Scheme+"://"+u.Host || strings.Contains(origin, "*") {
			// The text may hold a password, so the error does not repeat it.
			return nil, &hawser.Error{
				Code: hawser.CodeInvalid,
				Msg:  fmt.Sprintf("origin %d is malformed; write https://HOST or http://HOST:PORT, without a path or a wildcard", i+1),
			}
		}
		if host, err := ASCIIHost(u.Hostname()); err != nil {
			return nil, &hawser.Error{Code: hawser.CodeInvalid, Msg: fmt.Sprintf("origin %d: %v", i+1, err)}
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

// shareWithOrigin sets the CORS headers that let a page of [Config.Origins] read the response, even
// an error. It responds to a preflight itself, and reports whether it did. Preflights carry no
// token, so none is required.
func (s *Server) shareWithOrigin(w http.ResponseWriter, r *http.Request) (isAnswered bool) {
	if len(s.cfg.Origins) == 0 {
		return false
	}
	h := w.Header()
	h.Add("Vary", "Origin")
	if !s.isAllowed(r) {
		return false
	}
	h.Set("Access-Control-Allow-Origin", r.Header.Get("Origin"))
	h.Set("Access-Control-Expose-Headers", "*")
	if r.Method != http.MethodOptions || r.Header.Get("Access-Control-Request-Method") == "" {
		return false
	}
	h.Set("Access-Control-Allow-Methods", "GET, HEAD, POST, PUT, DELETE")
	h.Set("Access-Control-Allow-Headers", "Authorization, *") // the wildcard does not cover Authorization
	h.Set("Access-Control-Max-Age", "600")
	w.WriteHeader(http.StatusNoContent)
	return true
}
