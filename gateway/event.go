// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"bytes"
	"context"
	"fmt"
	"iter"
	"net/http"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/app/jsonview"
)

// kinds is a comma-separated list of event kinds.
type kinds []hawser.EventKind

// UnmarshalText implements encoding.TextUnmarshaler.
func (k *kinds) UnmarshalText(text []byte) error {
	for name := range strings.SplitSeq(string(text), ",") {
		before := len(*k)
		for _, kind := range hawser.EventKinds() {
			if kind.String() == name {
				*k = append(*k, kind)
			}
		}
		if len(*k) == before {
			return fmt.Errorf("unknown event kind %.40q; expected a kind such as VERSION_SAVED", name)
		}
	}
	return nil
}

// place is a cursor in the event log.
type place hawser.Cursor

// UnmarshalText implements encoding.TextUnmarshaler.
func (p *place) UnmarshalText(text []byte) error {
	cursor, err := hawser.ParseCursor(string(text))
	*p = place(cursor)
	return err
}

type eventsRequest struct {
	space
	lasting
	Prefix string `query:"prefix" doc:"name prefix, in whole path segments"`
	Kinds  kinds  `query:"kinds" doc:"event kinds, such as VERSION_SAVED,CLAIM_GRANTED; default: all"`
	After  place  `query:"after" doc:"start after this event id; default: now"`
	Last   place  `header:"Last-Event-ID" doc:"same as after; browsers send this header when they reconnect"`
}

// stream is a response that streams batches of events.
type stream struct {
	next func() (client.Batch, error, bool)
	stop func()
	// first is the batch that was received before the response started.
	first client.Batch
}

func (s *Server) events(ctx context.Context, in *eventsRequest) (*stream, error) {
	prefix, err := hawser.NewPrefix(in.Prefix)
	if err != nil {
		return nil, err
	}
	options := []client.WatchOption{client.Prefix(prefix), client.Kinds(in.Kinds...)}
	if after := hawser.Cursor(in.Last); !after.IsZero() {
		options = append(options, client.After(after))
	} else if after := hawser.Cursor(in.After); !after.IsZero() {
		options = append(options, client.After(after))
	}
	ctx, end := s.untilClosing(ctx)
	next, stop := iter.Pull2(in.client.Watch(ctx, options...))
	out := &stream{next: next, stop: func() { end(); stop() }}
	var ok bool
	if out.first, err, ok = next(); err != nil || !ok {
		out.stop()
		return nil, err
	}
	return out, nil
}

// write implements writer by sending server-sent events. Only the last event of a batch has an id,
// so a client that resumes from an id misses no event.
func (s *stream) write(w http.ResponseWriter, _ *http.Request) {
	defer s.stop()
	control := http.NewResponseController(w)
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("X-Accel-Buffering", "no") // otherwise nginx buffers the events
	for batch, err, ok := s.first, error(nil), true; ok; batch, err, ok = s.next() {
		var text bytes.Buffer
		for i, e := range batch.Events {
			if i == len(batch.Events)-1 {
				fmt.Fprintf(&text, "id: %s\n", batch.Cursor)
			}
			fmt.Fprintf(&text, "event: %s\ndata: %s\n", e.Kind, encode(jsonview.OfEvent(e)))
		}
		switch {
		case err != nil && hawser.CodeOf(err) == hawser.CodeCanceled: // the client or the server is closing
			return
		case err != nil:
			fmt.Fprintf(&text, "event: error\ndata: %s\n", encode(describe(err)))
		case len(batch.Events) == 0: // an empty batch is a heartbeat, which lets both ends detect a dead connection
			fmt.Fprintf(&text, "id: %s\n\n", batch.Cursor)
		}
		_ = control.SetWriteDeadline(time.Now().Add(ioTimeout)) // fails only in tests that have no real connection
		if _, writeErr := w.Write(text.Bytes()); writeErr != nil || control.Flush() != nil || err != nil {
			return
		}
	}
}
