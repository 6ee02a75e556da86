// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/flowcontrol/connlimit"
)

// failing is a body that ends with an error.
type failing struct {
	io.Reader
	err error
}

func (f *failing) Read(b []byte) (int, error) {
	n, err := f.Reader.Read(b)
	if errors.Is(err, io.EOF) {
		err = f.err
	}
	return n, err
}

// Claim: a body that is too long, stalls or is cut off is rejected, each with its own error code.
// The first reservation is at most the initial buffer size, whatever length the client announces.
// All memory is released afterwards.
func TestReadBody(t *testing.T) {
	const room, limit = 4 * initialBufferSize, 3 * initialBufferSize
	for _, tt := range []struct {
		name      string
		announced int64
		body      io.Reader
		want      hawser.Code
		most      int // the most bytes that readBody may reserve
	}{
		{"whole", 5, strings.NewReader("state"), hawser.CodeOK, 6},
		{"empty", 0, strings.NewReader(""), hawser.CodeOK, 1},
		{"unannounced", -1, strings.NewReader("state"), hawser.CodeOK, initialBufferSize},
		{"longest", limit, strings.NewReader(strings.Repeat("x", limit)), hawser.CodeOK, limit + 1},
		{"announced too long", limit + 1, strings.NewReader("x"), hawser.CodeTooLarge, 0},
		{"too long unannounced", -1, strings.NewReader(strings.Repeat("x", limit+1)), hawser.CodeTooLarge, limit + 1},
		{"slow", limit, &failing{strings.NewReader("x"), os.ErrDeadlineExceeded}, hawser.CodeDeadline, initialBufferSize},
		{"cut off", limit, &failing{strings.NewReader("x"), io.ErrUnexpectedEOF}, hawser.CodeCanceled, initialBufferSize},
	} {
		t.Run(tt.name, func(t *testing.T) {
			l := newStateLimiter(1, room)
			s, err := l.begin("")
			if err != nil {
				t.Fatal(err)
			}
			if _, err := l.begin(""); !errors.Is(err, hawser.ErrOverloaded) {
				t.Errorf("another request beyond the most: %v", err)
			}
			r := httptest.NewRequest(http.MethodPut, "/v1/state/x", tt.body)
			r.ContentLength = tt.announced
			_, err = readBody(httptest.NewRecorder(), r, s, limit)
			if hawser.CodeOf(err) != tt.want {
				t.Errorf("%v, want %s", err, tt.want)
			}
			if taken := s.bytes; taken > tt.most {
				t.Errorf("it takes %d bytes, want %d at most", taken, tt.most)
			}
			if s.end(); !l.bytes.TryAcquire("", room) || !l.requests.TryAcquire("", 1) {
				t.Error("it has not given back all of its room")
			}
		})
	}
	s, _ := newStateLimiter(1, initialBufferSize/2).begin("")
	r := httptest.NewRequest(http.MethodPut, "/v1/state/x", strings.NewReader(strings.Repeat("x", initialBufferSize)))
	if _, err := readBody(httptest.NewRecorder(), r, s, limit); !errors.Is(err, hawser.ErrOverloaded) {
		t.Errorf("a body without room: %v", err)
	}
}

// Claim: a large body either gets its full reservation or is rejected once it has filled the
// initial buffer. Memory for small bodies remains available.
func TestReadBody_RefusesALargeOneAtOnce(t *testing.T) {
	const room = 32 * initialBufferSize
	l := newStateLimiter(3, room)
	read := func(announced int, body io.Reader) error {
		s, _ := l.begin("")
		r := httptest.NewRequest(http.MethodPut, "/v1/state/x", body)
		r.ContentLength = int64(announced)
		_, err := readBody(httptest.NewRecorder(), r, s, room)
		return err
	}
	text := strings.Repeat("x", 4*initialBufferSize)
	if err := read(23*initialBufferSize, &failing{strings.NewReader(text), io.ErrUnexpectedEOF}); hawser.CodeOf(err) != hawser.CodeCanceled {
		t.Fatal(err)
	}
	body := strings.NewReader(text)
	if err := read(9*initialBufferSize, body); !errors.Is(err, hawser.ErrOverloaded) || body.Len() != 3*initialBufferSize {
		t.Errorf("%v, with %d bytes unread", err, body.Len())
	}
	s, _ := l.begin("")
	if err := s.grow(initialBufferSize); err != nil {
		t.Errorf("a short one: %v", err)
	}
}

// Claim: if a body arrives slowly, the server releases the memory reserved for the rest of the
// body, and still reads the body completely.
func TestReadBody_SlowBodyReleasesMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const room, size = 16 * initialBufferSize, 12 * initialBufferSize
		l, state := newStateLimiter(2, room), strings.Repeat("abc", size/3)
		read := func(body io.Reader) error {
			s, _ := l.begin("")
			defer s.end()
			r := httptest.NewRequest(http.MethodPut, "/v1/state/x", body)
			r.ContentLength = size
			got, err := readBody(httptest.NewRecorder(), r, s, size)
			if err == nil && string(got) != state {
				err = errors.New("other bytes arrived")
			}
			return err
		}
		body, sender := io.Pipe()
		slow := make(chan error)
		go func() { slow <- read(body) }()
		sent := 0
		send := func(after time.Duration, n int) {
			time.Sleep(after)
			_, _ = io.WriteString(sender, state[sent:sent+n]) // the reader reports errors
			sent += n
			synctest.Wait()
		}
		send(0, initialBufferSize)
		send(ioTimeout-time.Second, chunkSize)
		if err := read(strings.NewReader(state)); !errors.Is(err, hawser.ErrOverloaded) {
			t.Errorf("beside one that has just begun: %v", err)
		}
		send(ioTimeout-time.Second, chunkSize)
		if err := read(strings.NewReader(state)); err != nil {
			t.Errorf("beside a slow one: %v", err)
		}
		send(0, size-sent)
		if err := errors.Join(sender.Close(), <-slow); err != nil || !l.bytes.TryAcquire("", room) {
			t.Errorf("the slow one: %v, or it keeps room", err)
		}
	})
}

// pipes is a listener for connections in memory.
type pipes chan net.Conn

func (p pipes) Accept() (net.Conn, error) {
	if conn, ok := <-p; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (p pipes) Close() error {
	close(p)
	return nil
}

func (pipes) Addr() net.Addr { return &net.UnixAddr{} }

// Claim: a client that stalls in the middle of a body gets an error and is disconnected when the
// read deadline passes. Method: an in-memory connection with virtual time.
func TestReadBody_ClientStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, there := net.Pipe()
		server := http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			s, err := newStateLimiter(1, 2*initialBufferSize).begin("")
			if err == nil {
				_, err = readBody(w, r, s, initialBufferSize)
			}
			fail(w, r, err)
		})}
		connections, ended := make(pipes), make(chan error, 1)
		go func() { ended <- server.Serve(connections) }()
		connections <- there
		began := time.Now()
		if _, err := io.WriteString(here, "PUT /v1/state/x HTTP/1.1\r\nHost: x\r\nContent-Length: 5\r\n\r\nst"); err != nil {
			t.Fatal(err)
		}
		_ = here.SetReadDeadline(began.Add(2 * ioTimeout))
		answer := bufio.NewReader(here)
		resp, err := http.ReadResponse(answer, nil)
		if err != nil {
			t.Fatalf("no answer after %s: %v", time.Since(began), err)
		}
		if took := time.Since(began); resp.StatusCode != http.StatusGatewayTimeout || took != ioTimeout {
			t.Errorf("%s after %s, want a deadline after %s", resp.Status, took, ioTimeout)
		}
		_ = resp.Body.Close()
		if _, err := io.Copy(io.Discard, answer); err != nil {
			t.Errorf("the connection goes on: %v", err)
		}
		if err := server.Close(); err != nil {
			t.Error(err)
		}
		<-ended
	})
}

// Claim: a node that has reached its limit of state transfers rejects a further transfer at once
// with Retry-After, without reading the body. The node still serves requests without a state, and
// an aborted transfer frees its slot.
func TestServer_TooManyStates(t *testing.T) {
	s, err := New(Config{Endpoint: "node:1", Dial: func(context.Context) (net.Conn, error) { return nil, errors.New("there is no node") }})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = s.Close(t.Context()) }()
	s.states = newStateLimiter(1, 2*initialBufferSize)
	call := func(method, path string, body io.Reader) *http.Response {
		r := httptest.NewRequest(method, path, body)
		r.Host = "localhost"
		w := httptest.NewRecorder()
		s.ServeHTTP(w, r)
		return w.Result()
	}
	body, sender := io.Pipe()
	first := make(chan int)
	go func() {
		resp := call("PUT", "/v1/state/x", body)
		_ = resp.Body.Close()
		first <- resp.StatusCode
	}()
	if _, err := sender.Write([]byte("begins")); err != nil { // Write returns once the server has read the bytes
		t.Fatal(err)
	}
	unread := strings.NewReader("another")
	refused := call("PUT", "/v1/state/y", unread)
	_ = refused.Body.Close()
	if refused.StatusCode != http.StatusTooManyRequests || refused.Header.Get("Retry-After") == "" || unread.Len() != len("another") {
		t.Errorf("%s, Retry-After %q, %d bytes unread", refused.Status, refused.Header.Get("Retry-After"), unread.Len())
	}
	served := call("GET", "/v1/openapi.json", http.NoBody)
	_ = served.Body.Close()
	if served.StatusCode != http.StatusOK {
		t.Errorf("what carries no state: %s", served.Status)
	}
	_ = sender.CloseWithError(io.ErrUnexpectedEOF)
	if status := <-first; status != http.StatusServiceUnavailable || !s.states.requests.TryAcquire("", 1) {
		t.Errorf("cut off: status %d, or there is no room", status)
	}
}

// Claim: one identity cannot take all slots for states, and a waiting transaction takes none.
// Method: requests wait for a node that never responds, with virtual time.
func TestServer_FairStateSlots(t *testing.T) {
	const txn = `{"participants":[{"agent":"a"}]}`
	for _, tt := range []struct {
		name, identity, method, path, body string
		requests, bytes, refused           int
	}{
		{"saves by number", "greedy", "PUT", "/v1/state/a", "x", 16, initialBufferSize, 6},
		{"saves by size", "greedy", "PUT", "/v1/state/a", strings.Repeat("x", 999), 100, 16_000, 6},
		{"transactions", "", "POST", "/v1/transactions", txn, 16, initialBufferSize, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			s, err := New(Config{Endpoint: "node:1", Dial: func(ctx context.Context) (net.Conn, error) { <-ctx.Done(); return nil, ctx.Err() }})
			if err != nil {
				t.Fatal(err)
			}
			s.states = newStateLimiter(tt.requests, tt.bytes)
			ctx, cancel := context.WithCancel(t.Context())
			var calls sync.WaitGroup
			statuses := make(chan int, 21)
			call := func(identity, method, path, body string) {
				calls.Go(func() {
					r := httptest.NewRequestWithContext(connlimit.WithCaller(ctx, connlimit.Caller{Identity: identity}), method, "http://localhost"+path, strings.NewReader(body))
					w := httptest.NewRecorder()
					s.ServeHTTP(w, r)
					statuses <- w.Code
				})
				synctest.Wait()
			}
			for range 20 {
				call(tt.identity, tt.method, tt.path, tt.body)
			}
			call("other", "PUT", "/v1/state/b", "x")
			if len(statuses) != tt.refused {
				t.Errorf("%s: %d requests were refused, want %d", tt.name, len(statuses), tt.refused)
			}
			cancel()
			calls.Wait()
			_ = s.Close(t.Context())
		})
	}
}

// Claim: if the first state of a multi-state request is temporarily unreadable, the request fails
// with a retryable status, as a request for one state does.
func TestServer_ManyStatesWithoutACluster(t *testing.T) {
	s, err := New(Config{Endpoint: "node:1", Dial: func(context.Context) (net.Conn, error) { return nil, errors.New("there is no node") }})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = s.Close(t.Context()) }()
	ctx, over := context.WithCancel(t.Context())
	over()
	r := httptest.NewRequestWithContext(ctx, "POST", "/v1/states", strings.NewReader(`{"get":[{"agent":"x","version":1},{"agent":"y","version":1}]}`))
	r.Host = "localhost"
	w := httptest.NewRecorder()
	s.ServeHTTP(w, r)
	if w.Code < 500 || !strings.Contains(w.Body.String(), `"retry":"backoff"`) {
		t.Errorf("status %d: %s", w.Code, w.Body)
	}
}

// Claim: the states in flight on a small node stay within a quarter of its memory. An idle node still admits
// the largest state, and small states beside it.
func TestStateLimiter_SmallNode(t *testing.T) {
	const memory, size = 512 << 20, 8 << 20
	l := newStateLimiter(maxStates, stateBytesFor(memory))
	load := func(identity string, size int) (*reservation, error) {
		s, err := l.begin(identity)
		if err != nil {
			t.Fatal(err)
		}
		if _, err = s.ReserveRestore(size, size); err != nil {
			s.end()
		}
		return s, err
	}
	var admitted []*reservation
	for range 80 {
		if s, err := load("a", size); err == nil {
			admitted = append(admitted, s)
		}
	}
	if used := 2 * size * len(admitted); used == 0 || used > memory/4 {
		t.Errorf("the admitted loads use %d bytes", used)
	}
	for _, s := range admitted {
		s.end()
	}
	largest, err := load("a", hawser.MaxStateSize)
	if err != nil {
		t.Fatalf("the largest state on an idle node: %v", err)
	}
	if _, err := load("b", hawser.MaxStateSize); !errors.Is(err, hawser.ErrOverloaded) {
		t.Errorf("a second large state: %v", err)
	}
	small, err := load("a", 100<<10)
	if err != nil {
		t.Errorf("a small state beside the largest: %v", err)
	}
	small.end()
	if largest.end(); !l.bytes.TryAcquire("", memory/4) {
		t.Error("some memory is still reserved")
	}
}
