// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package transient_test

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client/internal/transient"
)

type marked bool

func (marked) Error() string     { return "marked" }
func (m marked) Transient() bool { return bool(m) }

type sdkError struct{ StatusCode int }

func (*sdkError) Error() string { return "the model failed" }

type awsError int

func (awsError) Error() string         { return "the model failed" }
func (e awsError) HTTPStatusCode() int { return int(e) }

// get returns the error of a request that handler answers.
func get(t *testing.T, handler http.HandlerFunc) error {
	t.Helper()
	server := httptest.NewServer(handler)
	defer server.Close()
	c := &http.Client{Timeout: 50 * time.Millisecond}
	resp, err := c.Get(server.URL)
	if err == nil {
		_, err = io.ReadAll(resp.Body)
		_ = resp.Body.Close()
	}
	return err
}

// Claim: errors from services that are down, slow or overloaded are outages. Errors about the call
// itself are not.
func TestOutage(t *testing.T) {
	dial := func(err error) error {
		return &url.Error{Op: "Get", Err: &net.OpError{Op: "dial", Net: "tcp", Err: err}}
	}
	for name, c := range map[string]struct {
		err  error
		want bool
	}{
		"nil":                   {nil, false},
		"an ordinary error":     {errors.New("broken"), false},
		"refused":               {dial(os.NewSyscallError("connect", syscall.ECONNREFUSED)), true},
		"refused on Windows":    {dial(os.NewSyscallError("connectex", syscall.Errno(10061))), true},
		"reset on Windows":      {dial(os.NewSyscallError("wsarecv", syscall.Errno(10054))), true},
		"denied on Windows":     {dial(os.NewSyscallError("connectex", syscall.Errno(10013))), false},
		"Windows as text":       {errors.New("connectex: No connection could be made because the target machine actively refused it"), true},
		"no port":               {dial(&net.AddrError{Err: "invalid port", Addr: "99999"}), false},
		"cut off":               {get(t, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }), true},
		"closed meanwhile":      {&url.Error{Op: "Post", Err: errors.New("http: server closed idle connection")}, true},
		"no such scheme":        {&url.Error{Op: "Post", Err: errors.New("unsupported protocol scheme")}, false},
		"too slow":              {get(t, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }), true},
		"a name":                {&net.DNSError{Err: "no such host", Name: "model", IsNotFound: true}, true},
		"a certificate":         {x509.UnknownAuthorityError{}, false},
		"the time of a call":    {fmt.Errorf("ask: %w", context.DeadlineExceeded), true},
		"canceled":              {context.Canceled, false},
		"a file cut short":      {&os.PathError{Op: "read", Path: "notes", Err: io.ErrUnexpectedEOF}, false},
		"a body cut short":      {fmt.Errorf("read: %w", io.ErrUnexpectedEOF), true},
		"the end of input":      {fmt.Errorf("read: %w", io.EOF), false},
		"an HTTP/2 reset":       {errors.New("stream error: stream ID 3; INTERNAL_ERROR; received from peer"), true},
		"an error in a stream":  {errors.New(`streaming: {"type":"server_error","code":null}`), true},
		"AWS throttles":         {fmt.Errorf("ThrottlingException: %w", awsError(400)), true},
		"no JSON":               {json.Unmarshal([]byte("{"), new(int)), false},
		"gRPC unavailable":      {fmt.Errorf("ask: %w", status.Error(codes.Unavailable, "away")), true},
		"gRPC invalid":          {status.Error(codes.InvalidArgument, "no"), false},
		"gRPC exhausted":        {status.Error(codes.ResourceExhausted, "slow down"), true},
		"gRPC too large":        {status.Error(codes.ResourceExhausted, "grpc: received message larger than max (5 vs. 1)"), false},
		"the store is away":     {fmt.Errorf("ask: %w", hawser.ErrUnavailable), true},
		"the store refuses":     {hawser.ErrInvalid, false},
		"a status in words":     {fmt.Errorf("ask: %w", errors.New("503 Service Unavailable")), true},
		"a status code":         {errors.New("API returned unexpected status code: 429"), true},
		"a field":               {fmt.Errorf("ask: %w", &sdkError{StatusCode: 529}), true},
		"a field, joined":       {errors.Join(io.EOF, &sdkError{StatusCode: 429}), true},
		"a method":              {fmt.Errorf("ask: %w", awsError(503)), true},
		"a wrong key":           {&sdkError{StatusCode: 401}, false},
		"a refusal that quotes": {errors.New("400 Bad Request: the tool timed out"), false},
		"a number":              {errors.New("order 503 has no items"), false},
		"an overloaded model":   {errors.New(`stream: {"type":"overloaded_error"}`), true},
		"gRPC as text":          {errors.New(status.Error(codes.Unavailable, "away").Error()), true},
		"a timeout as text":     {errors.New("ask: " + context.DeadlineExceeded.Error()), true},
		"the store quotes":      {&hawser.Error{Code: hawser.CodeInvalid, Msg: "status 503"}, false},
		"marked":                {fmt.Errorf("ask: %w", marked(true)), true},
		"marked permanent":      {fmt.Errorf("%w: %w", marked(false), context.DeadlineExceeded), false},
	} {
		if got := transient.Outage(c.err); got != c.want {
			t.Errorf("%s: %v: %t", name, c.err, got)
		}
	}
}
