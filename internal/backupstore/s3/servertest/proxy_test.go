// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package servertest

import (
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"sync"
	"testing"
)

// fault is the way in which a proxy breaks one request.
type fault string

const (
	pass      fault = "passed"
	drop      fault = "dropped" // closes the connection without forwarding the request
	lose      fault = "lost"    // forwards the request, and closes the connection without a response
	cut       fault = "cut"     // closes the connection in the middle of the response
	stall     fault = "stalled" // becomes silent in the middle of the response
	stallHead fault = "stalled before the headers"
)

// proxy forwards requests to a server, and breaks those that its plan selects.
type proxy struct {
	url    string
	server *url.URL

	mu     sync.Mutex
	plan   func(*http.Request) fault
	counts map[fault]int
}

func startProxy(t *testing.T, endpoint string) *proxy {
	t.Helper()
	server, err := url.Parse(endpoint)
	if err != nil {
		t.Fatal(err)
	}
	p := &proxy{server: server}
	p.follow(nil)
	front := httptest.NewServer(p)
	t.Cleanup(front.Close)
	p.url = front.URL
	return p
}

// follow sets the plan, and returns how often the previous plan has chosen each fault. A nil plan breaks nothing.
func (p *proxy) follow(plan func(*http.Request) fault) map[fault]int {
	p.mu.Lock()
	defer p.mu.Unlock()
	counts := p.counts
	p.plan, p.counts = plan, map[fault]int{}
	return counts
}

func (p *proxy) choose(r *http.Request) fault {
	p.mu.Lock()
	defer p.mu.Unlock()
	f := pass
	if p.plan != nil {
		f = p.plan(r)
	}
	p.counts[f]++
	return f
}

func (p *proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f := p.choose(r)
	if f == stallHead {
		_, _ = io.Copy(io.Discard, r.Body) // the server notices a closed connection only after the body
		<-r.Context().Done()
	}
	if f == drop || f == stallHead {
		panic(http.ErrAbortHandler)
	}
	out := r.Clone(r.Context())
	out.RequestURI, out.URL.Scheme, out.URL.Host = "", p.server.Scheme, p.server.Host
	response, err := http.DefaultTransport.RoundTrip(out)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil || f == lose {
		panic(http.ErrAbortHandler)
	}
	maps.Copy(w.Header(), response.Header)
	w.Header().Set("Connection", "close") // net/http would itself repeat a request that fails on a reused connection
	w.WriteHeader(response.StatusCode)
	if f == pass {
		_, _ = w.Write(body)
		return
	}
	_, _ = w.Write(body[:len(body)/2])
	_ = http.NewResponseController(w).Flush()
	if f == stall {
		<-r.Context().Done()
	}
	panic(http.ErrAbortHandler)
}
