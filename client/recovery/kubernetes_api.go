// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/flowcontrol/retryafter"
)

const (
	// apiTimeout limits one request, and maxAPI limits the bytes read from a response.
	apiTimeout = 10 * time.Second
	maxAPI     = 8 << 20
	// maxHoldOff is the longest time that an action waits for a server's Retry-After.
	maxHoldOff = time.Minute
)

// holdOff records the time until which a server has asked clients to send no requests.
type holdOff struct{ until atomic.Int64 } // unix nanoseconds

func (h *holdOff) set(d time.Duration) { h.until.Store(time.Now().Add(d).UnixNano()) }

// check returns an error until the time that the server requested has passed.
func (h *holdOff) check() error {
	if until := time.Unix(0, h.until.Load()); time.Now().Before(until) {
		return busyError{until}
	}
	return nil
}

// busyError reports that a request was not sent because of a server's Retry-After.
type busyError struct{ until time.Time }

// Error implements error.
func (e busyError) Error() string {
	return "the API server asked to pause requests until " + e.until.UTC().Format(time.RFC3339)
}

// Transient reports that a later request may succeed.
func (busyError) Transient() bool { return true }

// statusError is an unsuccessful HTTP response.
type statusError struct {
	code int
	text string
	// after is the Retry-After delay, or 0 if there was none.
	after time.Duration
}

// Error implements error.
func (e *statusError) Error() string { return e.text }

// Transient reports whether the same request may succeed later.
func (e *statusError) Transient() bool {
	return e.after > 0 || e.code == http.StatusTooManyRequests || e.code >= http.StatusInternalServerError
}

func isStatus(err error, code int) bool {
	e, ok := errors.AsType[*statusError](err)
	return ok && e.code == code
}

// checkStatus returns an error for an unsuccessful response. The error includes the start of the
// body.
func checkStatus(resp *http.Response) error {
	if resp.StatusCode < http.StatusMultipleChoices {
		return nil
	}
	said, _ := io.ReadAll(io.LimitReader(resp.Body, maxProbed)) // ignore read errors, because the body only adds detail to the status
	after, _ := retryafter.Parse(resp.Header, time.Now())
	return &statusError{resp.StatusCode, fmt.Sprintf("%s: %.300s", resp.Status, bytes.TrimSpace(said)), after}
}

// apiClient sends requests to the Kubernetes API server. It is safe for concurrent use.
type apiClient struct {
	server string
	client *http.Client
	token  func() (string, error)
	busy   *holdOff
}

func (k *Kubernetes) api() *apiClient {
	if k.busy == nil {
		k.busy = &holdOff{}
	}
	c := k.Client
	if c == nil {
		c = http.DefaultClient
	}
	return &apiClient{strings.TrimSuffix(k.Server, "/"), c, k.Token, k.busy}
}

// request is a request to the API server.
type request struct {
	method, path, contentType string
	// body, if not nil, is sent as JSON.
	body any
	// timeout limits the request. If zero, apiTimeout is used.
	timeout time.Duration
}

// send sends a request, retries it as Retry-After directs, and passes the response body to read. If
// read is nil, the body is discarded.
func (a *apiClient) send(ctx context.Context, r request, read func(io.Reader) error) error {
	return withRetryAfter(ctx, func() error { return a.try(ctx, r, read) })
}

// withRetryAfter calls try, and retries it after each delay that the server requests, for at most
// maxHoldOff in total.
func withRetryAfter(ctx context.Context, try func() error) error {
	for giveUp := time.Now().Add(maxHoldOff); ; {
		err := try()
		var after time.Duration
		if refusal, ok := errors.AsType[*statusError](err); ok {
			after = refusal.after
		} else if busy, ok := errors.AsType[busyError](err); ok {
			after = time.Until(busy.until)
		}
		if after <= 0 || time.Now().Add(after).After(giveUp) || ctx.Err() != nil {
			return err
		}
		async.Sleep(ctx, after)
	}
}

// try sends a request once. It sends nothing and returns an error if the API server's last
// Retry-After delay has not passed yet.
func (a *apiClient) try(ctx context.Context, r request, read func(io.Reader) error) error {
	err := a.busy.check()
	if err == nil {
		err = a.sendOnce(ctx, r, read)
	}
	if refusal, ok := errors.AsType[*statusError](err); ok && refusal.after > 0 {
		a.busy.set(refusal.after)
	}
	if err != nil {
		return fmt.Errorf("%s %s: %w", r.method, r.path, err)
	}
	return nil
}

func (a *apiClient) sendOnce(ctx context.Context, r request, read func(io.Reader) error) error {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(r.timeout, apiTimeout))
	defer cancel()
	var body io.Reader = http.NoBody
	if r.body != nil {
		data, err := json.Marshal(r.body)
		if err != nil {
			return err
		}
		body = bytes.NewReader(data)
	}
	req, err := http.NewRequestWithContext(ctx, r.method, a.server+r.path, body)
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", cmp.Or(r.contentType, "application/json"))
	if a.token != nil {
		token, err := a.token()
		if err != nil {
			return fmt.Errorf("read the token for the API server: %w", err)
		}
		req.Header.Set("Authorization", "Bearer "+strings.TrimSpace(token))
	}
	resp, err := a.client.Do(req)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	if err := checkStatus(resp); err != nil || read == nil {
		return err
	}
	return read(resp.Body)
}

// get reads an object or a list.
func (a *apiClient) get(ctx context.Context, path string, into any) error {
	return a.send(ctx, request{method: http.MethodGet, path: path}, decode(into))
}

func decode(into any) func(io.Reader) error {
	return func(r io.Reader) error { return json.NewDecoder(io.LimitReader(r, maxAPI)).Decode(into) }
}

// patch applies a strategic merge patch to the deployment, which merges list items by name.
func (k *Kubernetes) patch(ctx context.Context, change any) error {
	return k.patchAs(ctx, "application/strategic-merge-patch+json", change)
}

func (k *Kubernetes) patchAs(ctx context.Context, contentType string, change any) error {
	r := request{method: http.MethodPatch, path: k.path("/apis/apps/v1", "deployments", k.Deployment), contentType: contentType, body: change}
	return k.api().send(ctx, r, nil)
}

func (k *Kubernetes) path(group, kind, name string) string {
	p := group + "/namespaces/" + url.PathEscape(k.Namespace) + "/" + kind
	if name != "" {
		p += "/" + url.PathEscape(name)
	}
	return p
}

// selected returns the API path that lists the objects of the given kind that match the
// deployment's label selector.
func (k *Kubernetes) selected(group, kind string) string {
	return k.path(group, kind, "") + "?labelSelector=" + url.QueryEscape(k.Selector)
}

func (k *Kubernetes) podsPath() string { return k.selected("/api/v1", "pods") }
