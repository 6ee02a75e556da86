// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/app/jsonview"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/rpc/feed"
)

// This file serves the read path of the Durable Streams protocol. Each event is one message of a
// JSON stream. Each message has its id, because a client repeats the messages of a data event if its
// connection breaks before the control event.

const (
	// longPollTimeout is the time for which a long poll waits for an event.
	longPollTimeout = 20 * time.Second
	// The protocol counts cursors in intervals of cursorSeconds from cursorEpoch, 2024-10-09 UTC.
	cursorEpoch, cursorSeconds = 1_728_432_000, 20
)

// nextCursor returns the Durable Streams cursor for a response. It is higher than the cursor that
// the caller sent, so the caller's next URL is new and no HTTP cache repeats a response.
func nextCursor(previous string) string {
	seen, _ := strconv.ParseInt(previous, 10, 63) // a missing or malformed cursor counts as 0
	return strconv.FormatInt(max((time.Now().Unix()-cursorEpoch)/cursorSeconds, seen+1), 10)
}

// serveJSON responds to a HEAD request, a catch-up read or a long poll. page is the first page.
func (f *follower) serveJSON(w http.ResponseWriter, r *http.Request, in *followRequest, page feed.Page) (err error) {
	h, isLive := w.Header(), in.Live == "long-poll" && r.Method == http.MethodGet
	if isLive {
		if page, err = f.longPoll(r, page); err != nil {
			return err
		}
		h.Set("Stream-Cursor", nextCursor(in.Cursor))
	} else if !page.Exists && (r.Method == http.MethodHead || page.End != "") {
		// Any other catch-up read of a missing agent is empty, because a client makes one before its live read.
		return &hawser.Error{Code: hawser.CodeNotFound, Op: "read stream", Key: in.id.String(), Msg: "there is no such agent"}
	}
	async.Sleep(r.Context(), page.Delay)
	allowWrite(w, ioTimeout)
	h.Set("Content-Type", "application/json")
	h.Set("Stream-Next-Offset", page.Position.String())
	if !page.More {
		h.Set("Stream-Up-To-Date", "true")
	}
	if page.End != "" {
		h.Set("Stream-Closed", "true")
		h.Set("Hawser-Stream-End", page.End)
	}
	tag := fmt.Sprintf(`"%s:%d:%t:%s"`, page.Position, len(page.Events), page.More, page.End)
	if !in.Offset.isNow {
		h.Set("ETag", tag)
	}
	switch {
	case r.Method == http.MethodHead:
		w.WriteHeader(http.StatusOK)
	case isLive && len(page.Events) == 0:
		w.WriteHeader(http.StatusNoContent)
	case r.Header.Get("If-None-Match") == tag:
		w.WriteHeader(http.StatusNotModified)
	default:
		send(w, r, http.StatusOK, appendEventArray(nil, page.Events))
	}
	return nil
}

// longPoll reads until a page has events or ends the stream, or until the timeout.
func (f *follower) longPoll(r *http.Request, page feed.Page) (_ feed.Page, err error) {
	ctx, cancel := f.server.waiting(r.Context(), millis(longPollTimeout))
	defer cancel()
	for err == nil && len(page.Events) == 0 && page.End == "" {
		select {
		case <-f.changed:
			page, err = f.reader.Read()
		case <-ctx.Done():
			return page, nil
		}
	}
	return page, err
}

func appendEventArray(dst []byte, events []hawser.StreamEvent) []byte {
	dst = append(dst, '[')
	for i := range events {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = jsonview.AppendStreamEvent(dst, &events[i], true)
	}
	return append(dst, ']')
}

// durableFormat returns the function that formats responses to Durable Streams reads with live=sse.
// For each page of events, it writes a data event and a control event.
func durableFormat(cursor string) func([]byte, *feed.Page, bool) []byte {
	return func(dst []byte, page *feed.Page, _ bool) []byte {
		if len(page.Events) > 0 { // the id lets an EventSource resume
			dst = append(page.Position.AppendTo(append(dst, "id: "...)), "\nevent: data\ndata:"...)
			dst = append(appendEventArray(dst, page.Events), "\n\n"...)
		}
		control := struct {
			Offset   string `json:"streamNextOffset"`
			Cursor   string `json:"streamCursor,omitempty"`
			UpToDate bool   `json:"upToDate,omitempty"`
			Closed   bool   `json:"streamClosed,omitempty"`
		}{Offset: page.Position.String(), UpToDate: !page.More, Closed: page.End != ""}
		if !control.Closed {
			control.Cursor = nextCursor(cursor)
		}
		return append(append(append(dst, "event: control\ndata:"...), encode(control)...), '\n')
	}
}
