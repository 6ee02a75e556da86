// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package httpclient is a client of the HTTP API that relies only on the manual, as a user's
// client would. It retries a request at the next node, with the same idempotency key, when the
// response allows that. It drops some responses on purpose.
package httpclient

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"sync/atomic"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/async"
)

const (
	// attemptTimeout is the timeout of one attempt, in addition to any long-poll wait.
	attemptTimeout = time.Second
	// retryDelay is the delay between attempts.
	retryDelay = 20 * time.Millisecond
	// lossy makes the client deliberately drop one in this many responses to writes that have an
	// idempotency key.
	lossy = 10
)

// Client calls the nodes of a cluster. It is safe for concurrent use.
type Client struct {
	instance, token string
	nodes           []string
	next            atomic.Uint32 // index of the current node, modulo len(nodes)
	http            http.Client
	answers         atomic.Uint32 // counts responses to writes with a key
}

// idlePerNode limits the idle connections to one node.
const idlePerNode = 4

// New returns a client that saves as instance. nodes lists the HTTP addresses, and the client
// starts with the first. token is empty for a cluster without access control.
func New(instance, token string, nodes []string) *Client {
	return &Client{instance: instance, token: token, nodes: nodes, http: http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: idlePerNode}}}
}

// DialWith replaces the network of a client that has sent no request yet.
func (c *Client) DialWith(dial func(ctx context.Context, network, address string) (net.Conn, error)) {
	c.http.Transport = &http.Transport{MaxIdleConnsPerHost: idlePerNode, DialContext: dial}
}

// Close closes idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// request is one logical request, which may take several attempts.
type request struct {
	method, path string
	query        url.Values
	header       map[string]string
	body         []byte
	wait         time.Duration // how long the node may hold the request
	sent         int           // the number of earlier attempts that sent this write with a different body
	// once is true if the request has no idempotency key, so a retry would execute it again.
	once bool
}

type answer struct {
	header http.Header
	body   []byte
}

// problem is the JSON body of an error response.
type problem struct {
	Code, Retry, Detail string
	Head                *uint64
}

// Error implements error.
func (p *problem) Error() string { return p.Code + ": " + p.Detail }

// codes maps the error codes that callers distinguish. All others become CodeRefused.
var codes = map[string]hawser.Code{
	"internal": hawser.CodeInternal, "invalid": hawser.CodeInvalid, "not_found": hawser.CodeNotFound, "version_gone": hawser.CodeVersionGone,
	"corrupt": hawser.CodeCorrupt, "keyframe_needed": hawser.CodeKeyframeNeeded, "outcome_unknown": hawser.CodeOutcomeUnknown,
	"lease_expired": hawser.CodeLeaseExpired, "fenced": hawser.CodeFenced,
}

// asError converts p to the error that package client would return.
func (p *problem) asError(r request) error {
	if p.Code == "conflict" && p.Head != nil {
		return &hawser.ConflictError{Head: hawser.Version{Number: *p.Head}}
	}
	code, ok := codes[p.Code]
	if !ok {
		code = hawser.CodeRefused
	}
	return &hawser.Error{Code: code, Op: r.method, Key: r.path, Err: p}
}

// do retries a request until it gets a final response or ctx is done. After
// hawser.ErrOutcomeUnknown, the request may have been executed.
func (c *Client) do(ctx context.Context, r request) (answer, error) {
	var lost error // the error of an earlier attempt that may have been executed
	for attempt := r.sent + 1; ; attempt++ {
		node := c.next.Load()
		got, err := c.try(ctx, r, c.nodes[int(node)%len(c.nodes)], attempt)
		if err == nil && r.header["Idempotency-Key"] != "" && c.answers.Add(1)%lossy == 0 {
			err = errLost
		}
		if err == nil {
			return got, nil
		}
		p, refused := errors.AsType[*problem](err)
		tooLate := refused && p.Code == "request_expired" && lost != nil // the outcome can no longer be determined
		switch {
		case refused && p.Retry == "never" && !tooLate:
			return answer{}, p.asError(r)
		case !refused && !errors.Is(err, errUnsent), refused && p.Retry == "same-id":
			lost = err
		}
		c.next.CompareAndSwap(node, node+1)
		if tooLate || lost != nil && r.once || !async.Sleep(ctx, retryDelay) {
			break
		}
	}
	if lost != nil {
		return answer{}, &hawser.Error{Code: hawser.CodeOutcomeUnknown, Op: r.method, Key: r.path, Err: lost}
	}
	return answer{}, &hawser.Error{Code: hawser.CodeUnavailable, Op: r.method, Key: r.path, Msg: "no node accepted the request in time"}
}

var errLost = errors.New("the response was lost")

// errUnsent means that no connection was ever established, so the request was not sent. The error
// from net/http cannot show this: when a connection breaks, net/http itself retries a request with
// a key, and returns only the failure to reconnect.
var errUnsent = errors.New("not sent")

// try sends a request to one node. Only errors of type *problem come from a node.
func (c *Client) try(ctx context.Context, r request, node string, attempt int) (answer, error) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout+r.wait)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, r.method, "http://"+node+"/v1/"+r.path+"?"+r.query.Encode(), bytes.NewReader(r.body))
	if err != nil {
		return answer{}, err
	}
	for name, value := range r.header {
		req.Header.Set(name, value)
	}
	if c.token != "" {
		req.Header.Set("Authorization", "Bearer "+c.token)
	}
	if r.header["Idempotency-Key"] != "" && attempt > 1 {
		req.Header.Set("Hawser-Attempt", fmt.Sprint(attempt))
	}
	var connected atomic.Bool
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}
	resp, err := c.http.Do(req.WithContext(httptrace.WithClientTrace(ctx, trace)))
	if err != nil && !connected.Load() {
		err = fmt.Errorf("%w: %w", errUnsent, err)
	}
	if err != nil {
		return answer{}, err
	}
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return answer{}, err
	}
	if resp.StatusCode < http.StatusMultipleChoices {
		return answer{resp.Header, body}, nil
	}
	p := new(problem)
	if err := json.Unmarshal(body, p); err != nil || p.Code == "" {
		return answer{}, fmt.Errorf("%s from a server that is not a Hawser node: %.100q", resp.Status, body)
	}
	return answer{}, p
}

// call sends a request, and decodes the JSON response unless into is nil.
func (c *Client) call(ctx context.Context, r request, into any) (answer, error) {
	got, err := c.do(ctx, r)
	if err == nil && into != nil {
		err = json.Unmarshal(got.body, into)
	}
	return got, err
}
