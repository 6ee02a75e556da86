// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/app/jsonview"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/rpc/feed"
)

const (
	eventStream = "text/event-stream"
	// retryField makes an EventSource reconnect after half a second.
	retryField = "retry: 500\n\n"
	// overloadedRetryField is the equivalent of the Retry-After header of a response with the status 429.
	overloadedRetryField = "retry: 1000\n\n"
	// endSuffix distinguishes the id of an end event from the id of the event before it.
	endSuffix = "-end"
	// keepAliveInterval is the max time for which a reader receives nothing.
	keepAliveInterval = 15 * time.Second
	// stallTimeout is the time after which a reader that does not accept a page is disconnected.
	stallTimeout = 30 * time.Second
)

// follower sends one stream to one HTTP client.
//
// A live response takes its connection over from net/http, which would keep two goroutines and three
// buffers for it. One goroutine then waits in a read of the connection. That read ends when the
// client disconnects, or when [follower.wake] moves its deadline.
type follower struct {
	server *Server
	reader feed.Reader
	// leave releases the connection's slot.
	leave func()
	// format appends a page to a buffer, as server-sent events. isFirst is set for the first page.
	format func(dst []byte, page *feed.Page, isFirst bool) []byte
	// changed holds a token if the stream may have changed since the last read.
	changed chan struct{}
	// conn is the connection once the response is detached.
	conn atomic.Pointer[net.Conn]
}

// buffers pools the buffers in which stream events are formatted, so that an idle reader holds no
// buffer.
var buffers = sync.Pool{New: func() any { return new([]byte) }}

func (f *follower) wake() {
	select {
	case f.changed <- struct{}{}:
		if conn := f.conn.Load(); conn != nil {
			_ = (*conn).SetReadDeadline(time.Unix(1, 0)) // fails only if the connection is closed
		}
	default:
	}
}

func (f *follower) closeUnlessDetached() {
	if f.conn.Load() == nil {
		f.close()
	}
}

// close releases the reader and the connection's slot, as far as they were acquired.
func (f *follower) close() {
	if f.reader != nil {
		f.reader.Close()
	}
	if f.leave != nil {
		f.leave()
	}
}

// detach begins a live response with the given page, and continues it in a new goroutine.
func (f *follower) detach(w http.ResponseWriter, first feed.Page) error {
	s, h := f.server, w.Header()
	if !s.begin() {
		return &hawser.Error{Code: hawser.CodeUnavailable, Msg: "this node is stopping; try another node"}
	}
	conn, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		s.end()
		return fmt.Errorf("take over the connection: %w", err)
	}
	f.conn.Store(&conn)
	h.Set("Content-Type", eventStream)
	h.Set("Cache-Control", "no-cache, no-store")
	h.Set("X-Accel-Buffering", "no") // otherwise nginx buffers the events
	h.Set("Connection", "close")     // the end of the connection ends the body
	head := bytes.NewBufferString("HTTP/1.1 200 OK\r\n")
	_ = h.Write(head) // a buffer accepts every write
	stop := context.AfterFunc(s.closing, func() { _ = conn.Close() })
	isOpen := f.write(f.format(append(head.Bytes(), "\r\n"...), &first, true)) && first.End == ""
	if first.More {
		f.wake()
	}
	go func() { // a new goroutine has a smaller stack than the handler's; Server.Close waits for it
		defer s.end()
		if isOpen {
			f.run()
		}
		stop()
		f.close()
		_ = conn.Close() // the response is complete or cannot be completed
	}()
	return nil
}

// run sends pages until the stream ends, an error occurs, or the client disconnects.
func (f *follower) run() {
	for due := time.Now().Add(keepAliveInterval); ; {
		isChanged, isOpen := f.wait(due)
		isSent := false
		if isOpen && isChanged {
			isSent, isOpen = f.sendPage()
		}
		if isOpen && !isSent && !time.Now().Before(due) {
			isSent, isOpen = true, f.keepAlive()
		}
		if !isOpen {
			return
		}
		if isSent {
			due = time.Now().Add(keepAliveInterval)
		}
	}
}

var keepAliveComment = []byte(": keep-alive\n\n")

// keepAlive sends a server-sent event comment to keep the connection open, and reports whether the
// response continues. It does not read the store, because that call would grow the goroutine stack
// of every idle reader.
func (f *follower) keepAlive() (isOpen bool) {
	if err := f.reader.Check(); err != nil {
		f.write(appendErrorEvent(nil, describe(err)))
		return false
	}
	return f.write(keepAliveComment)
}

// wait waits until the stream may have changed, the client disconnects, or the time due has come.
func (f *follower) wait(due time.Time) (isChanged, isOpen bool) {
	conn := *f.conn.Load()
	for {
		_ = conn.SetReadDeadline(due) // if the connection is closed, the read fails too
		select {
		case <-f.changed: // check this after setting the deadline, so that a concurrent call of wake is not missed
			return true, true
		default:
		}
		if !time.Now().Before(due) {
			return false, true
		}
		var unexpected [1]byte
		if _, err := conn.Read(unexpected[:]); !errors.Is(err, os.ErrDeadlineExceeded) {
			return false, false
		}
	}
}

// sendPage sends the next page, unless it is empty.
func (f *follower) sendPage() (isSent, isOpen bool) {
	page, err := f.reader.Read()
	buffer := buffers.Get().(*[]byte) // the pool holds no other type
	defer buffers.Put(buffer)
	switch text := (*buffer)[:0]; {
	case err != nil:
		*buffer = appendErrorEvent(text, describe(err))
	case len(page.Events) > 0 || page.End != "":
		*buffer = f.format(text, &page, false)
	default:
		return false, true
	}
	if page.More {
		f.wake()
	}
	isOpen = f.write(*buffer) && err == nil && page.End == ""
	return true, isOpen && (page.Delay == 0 || async.Sleep(f.server.closing, page.Delay))
}

// write sends text, and reports whether that succeeded.
func (f *follower) write(text []byte) bool {
	conn := *f.conn.Load()
	_ = conn.SetWriteDeadline(time.Now().Add(stallTimeout)) // if the connection is closed, the write fails too
	_, err := conn.Write(text)
	return err == nil
}

// eventFormat appends each event of a page as one server-sent event with an id.
func eventFormat(dst []byte, page *feed.Page, isFirst bool) []byte {
	if isFirst {
		dst = append(dst, retryField...)
	}
	for i := range page.Events {
		dst = appendEvent(dst, &page.Events[i], "")
	}
	if page.End != "" {
		dst = appendEvent(dst, &hawser.StreamEvent{Position: page.Position, Type: hawser.StreamEnd, Reason: page.End}, endSuffix)
	}
	return dst
}

// eventFormatWithPosition is like eventFormat, but begins with the position. A reader that starts
// at the newest event needs the position to reconnect without a gap.
func eventFormatWithPosition(dst []byte, page *feed.Page, isFirst bool) []byte {
	if isFirst {
		dst = append(page.Position.AppendTo(append(dst, "id: "...)), "\n\n"...)
	}
	return eventFormat(dst, page, isFirst)
}

func appendEvent(dst []byte, e *hawser.StreamEvent, idSuffix string) []byte {
	dst = append(e.Position.AppendTo(append(dst, "id: "...)), idSuffix...)
	dst = append(append(append(dst, "\nevent: "...), e.Type.String()...), "\ndata: "...)
	return append(jsonview.AppendStreamEvent(dst, e, false), "\n\n"...)
}

func appendErrorEvent(dst []byte, p problem) []byte {
	return append(append(append(dst, "event: error\ndata: "...), encode(p)...), '\n')
}
