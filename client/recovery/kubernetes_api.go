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
	// apiTime bounds one request, maxAPI what is read of an answer.
	apiTime = 10 * time.Second
	maxAPI  = 8 << 20
	// maxHoldOff is how long an action waits because the server has asked for that.
	maxHoldOff = time.Minute
)

// holdOff is until when a server wants no request.
type holdOff struct{ until atomic.Int64 } // unix nanoseconds

func (h *holdOff) set(d time.Duration) { h.until.Store(time.Now().Add(d).UnixNano()) }

// check returns an error while the server wants no request.
func (h *holdOff) check() error {
	if until := time.Unix(0, h.until.Load()); time.Now().Before(until) {
		return busyError{until}
	}
	return nil
}

// busyError is that a server wants no request now.
type busyError struct{ until time.Time }

// Error implements error.
func (e busyError) Error() string {
	return "it has asked for no request before " + e.until.UTC().Format(time.RFC3339)
}

// Transient reports that it passes.
func (busyError) Transient() bool { return true }

// statusError is an answer that is none of success.
type statusError struct {
	code int
	text string
	// after is when to ask again, 0 for not said.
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

// checkStatus returns an error for an answer that is none of success, with what it says.
func checkStatus(resp *http.Response) error {
	if resp.StatusCode < http.StatusMultipleChoices {
		return nil
	}
	said, _ := io.ReadAll(io.LimitReader(resp.Body, maxProbed)) // the status says enough
	after, _ := retryafter.Parse(resp.Header, time.Now())
	return &statusError{resp.StatusCode, fmt.Sprintf("%s: %.300s", resp.Status, bytes.TrimSpace(said)), after}
}

// apiClient speaks with the API server of Kubernetes. It may be used by several goroutines.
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

// request is one to the API server.
type request struct {
	method, path, contentType string
	// body is sent as JSON, nil is none.
	body any
	// time bounds it, 0 is apiTime.
	time time.Duration
}

// send sends a request, again when the server says when to, and has the answer read; nil
// drops it.
func (a *apiClient) send(ctx context.Context, r request, read func(io.Reader) error) error {
	return patiently(ctx, func() error { return a.try(ctx, r, read) })
}

// patiently makes a request again when its server has said when to, unless that is too late.
func patiently(ctx context.Context, try func() error) error {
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

// try sends a request once, unless the server has asked for none now.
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
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(r.time, apiTime))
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
			return fmt.Errorf("token of the API server: %w", err)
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

// patch merges into the deployment, lists by their names.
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

// selected is the path of those of the deployment.
func (k *Kubernetes) selected(group, kind string) string {
	return k.path(group, kind, "") + "?labelSelector=" + url.QueryEscape(k.Selector)
}

func (k *Kubernetes) podsPath() string { return k.selected("/api/v1", "pods") }
