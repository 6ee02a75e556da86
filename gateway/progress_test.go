// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// Claim: the progress route reports a request as moving while its body arrives, as stalled while
// the gateway retries an unresponsive cluster, and as not found once the request has ended.
func TestProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, err := New(Config{Endpoint: "node:1", Dial: func(context.Context) (net.Conn, error) { return nil, errors.New("there is no node") }})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = s.Close(t.Context()) }()
		id := strings.Repeat("7", 32)
		want := func(after time.Duration, text string) {
			t.Helper()
			time.Sleep(after)
			synctest.Wait()
			w := httptest.NewRecorder()
			s.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "http://localhost/v1/progress/"+id, http.NoBody))
			if !strings.Contains(w.Body.String(), text) {
				t.Errorf("%s, want %s", w.Body, text)
			}
		}
		body, sender := io.Pipe()
		r := httptest.NewRequest(http.MethodPut, "http://localhost/v1/state/x", body)
		r.Header.Set("Progress-Id", id)
		go s.ServeHTTP(httptest.NewRecorder(), r)
		want(3*time.Second, `{"still_ms":3000}`)
		_, _ = sender.Write([]byte("x"))
		want(time.Second, `{"still_ms":1000}`)
		_ = sender.Close()
		want(5*time.Second, `{"still_ms":5000}`)
		want(time.Minute, `"not_found"`)
	})
}

// Claim: the server's timeouts do not interrupt a slow but steady connection. At 10 KB/s, a request
// body, a response body and an empty response all complete. Method: an in-memory connection with
// virtual time.
func TestRoute_SlowConnection(t *testing.T) {
	type upload struct {
		State []byte `body:"state"`
	}
	const size, each = 2 * initialBufferSize, 10_000
	for _, status := range []int{http.StatusOK, http.StatusNoContent} {
		synctest.Test(t, func(t *testing.T) {
			echo := on("PUT", "/", "", status, "", func(_ *Server, _ context.Context, in *upload) ([]byte, error) { return in.State, nil })
			server := http.Server{Handler: echo.handler(&Server{states: newStateLimiter(1, 4*size)}), ReadTimeout: ioTimeout, WriteTimeout: ioTimeout}
			here, there := net.Pipe()
			connections := make(pipes)
			go func() { _ = server.Serve(connections) }()
			defer func() { _ = server.Close() }()
			connections <- there
			_, err := fmt.Fprintf(here, "PUT / HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n", size)
			_ = here.SetWriteDeadline(time.Now().Add(time.Hour))
			for left := size; left > 0 && err == nil; left -= each {
				time.Sleep(time.Second)
				_, err = here.Write(make([]byte, min(each, left)))
			}
			if err != nil {
				t.Fatal(err)
			}
			resp, err := http.ReadResponse(bufio.NewReader(here), nil)
			if err != nil || resp.StatusCode != status {
				t.Fatal(resp, err)
			}
			defer func() { _ = resp.Body.Close() }()
			var got, n int64
			for ; err == nil; got += n {
				time.Sleep(time.Second)
				n, err = io.CopyN(io.Discard, resp.Body, each)
			}
			if got != resp.ContentLength {
				t.Errorf("%d of %d bytes: %v", got, resp.ContentLength, err)
			}
		})
	}
}
