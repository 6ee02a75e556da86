// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/flowcontrol"
	"github.com/hawserdb/hawser/internal/flowcontrol/connlimit"
	"github.com/hawserdb/hawser/internal/rpc/jsonview"
)

// route is one line of the table of routes.
type route struct {
	method, path string
	// call is the gRPC call whose role the route needs; see [Route].
	call string
	// status is that of an answer that is no error.
	status  int
	summary string
	// in and out are the types of what the route takes and gives; see [on].
	in, out reflect.Type
	// codes are the errors that it answers with beside those of every route.
	codes   []hawser.Code
	handler func(s *Server) http.Handler
}

// on returns a route that decodes a request into an In, and writes the Out that do returns as
// JSON; one that is a [writer] writes itself. The fields of an In carry tags:
//
//	path, query, header  the parameter of that name
//	body                 "json" for an object that must set something, "options" for an object that
//	                     may be missing, "bytes" for up to 1 MiB, "state" for a state
//	required             the parameter or key must be there: its zero value would be a command
//	exact                the key holds a name; see package strictjson
//	doc, enum            for openapi.json
//
// A field of an Out with the tag header is a header of the answer.
func on[In, Out any](
	method, path, call string, status int, summary string, do func(*Server, context.Context, *In) (Out, error), codes ...hawser.Code,
) route {
	in := reflect.TypeFor[In]()
	takes, gives := parametersOf(in), headersOf(reflect.TypeFor[Out]())
	return route{
		method: method, path: path, call: call, status: status, summary: summary, in: in, out: reflect.TypeFor[Out](), codes: codes,
		handler: func(s *Server) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				in := new(In)
				waits := isStream(in, r)
				leave, err := connlimit.Enter(w, r, waits)
				if err != nil {
					fail(w, r, err)
					return
				}
				defer leave()
				held := &share{}
				if _, carries := any(in).(carrier); carries || takes.body != nil {
					if held, err = s.states.begin(connlimit.CallerOf(r.Context()).Identity); err != nil {
						fail(w, r, err)
						return
					}
					if !waits {
						var end func()
						r, end = s.track(r)
						defer end()
					}
				}
				defer held.end()
				err = takes.decode(w, r, reflect.ValueOf(in).Elem(), held)
				if o, ok := any(in).(opener); ok && err == nil {
					err = o.open(s, takes.instance(r))
				}
				if err != nil {
					fail(w, r, err)
					return
				}
				if c, ok := any(in).(carrier); ok {
					c.carry(held)
				} else if waits {
					held.end() // it carries no state, and may wait for minutes
				}
				if held.load != nil {
					r = r.WithContext(flowcontrol.WithRoom(r.Context(), held))
				}
				out, err := do(s, r.Context(), in)
				if err != nil {
					fail(w, r, err)
					return
				}
				allowWrite(w, patience) // the time of the request may be over after a slow body
				gives.write(w.Header(), reflect.ValueOf(&out).Elem())
				write(w, r, status, out)
			})
		},
	}
}

// opener is an In that embeds space or named. Its route finds a client for the namespace there.
type opener interface {
	open(s *Server, instance string) error
}

// lasting marks an In of a route that always waits for something to happen.
type lasting struct{}

func (lasting) lasts() {}

// isStream reports whether a request waits for something to happen, and so may hold its connection for long.
func isStream(in any, r *http.Request) bool {
	if _, lasts := in.(interface{ lasts() }); lasts {
		return true
	}
	return r.URL.RawQuery != "" && strings.Trim(r.URL.Query().Get("wait_ms"), "0") != ""
}

// carrier is an In of a route that holds a state beside what it reads from the body.
type carrier interface{ carry(s *share) }

// carrying makes a carrier of what embeds it.
type carrying struct{ share *share }

func (c *carrying) carry(s *share) { c.share = s }

// writer is an Out that is not JSON.
type writer interface {
	write(w http.ResponseWriter, r *http.Request)
}

// write answers with out.
func write(w http.ResponseWriter, r *http.Request, status int, out any) {
	if itself, ok := out.(writer); ok {
		itself.write(w, r)
		return
	}
	if status == http.StatusNoContent {
		w.WriteHeader(status)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	send(w, r, status, encode(out))
}

// encode returns v as a line of JSON.
func encode(v any) []byte {
	text, err := json.Marshal(v)
	if err != nil {
		panic(fmt.Sprintf("the answer has no JSON form: %v", err)) // a defect, answered as one
	}
	return append(text, '\n')
}

// send answers with a body.
func send(w http.ResponseWriter, r *http.Request, status int, body []byte) {
	w.Header().Set("Content-Length", fmt.Sprint(len(body)))
	w.WriteHeader(status)
	_ = writeBody(w, r, body) // whoever does not read it has gone
}

// These aliases are for embedding: a field named Version would hide the field Version of a view.
type (
	version = jsonview.Version
	agent   = jsonview.Agent
)
