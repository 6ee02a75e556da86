// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"strconv"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/app/jsonview"
	"github.com/hawserdb/hawser/internal/flowcontrol"
	"github.com/hawserdb/hawser/internal/flowcontrol/connlimit"
)

// route is one line of the table of routes.
type route struct {
	method, path string
	// call names the gRPC method that the route calls. The caller needs the role that this method
	// requires. See [Route].
	call string
	// status is the status of a successful response.
	status  int
	summary string
	// in and out are the request and response types; see [on].
	in, out reflect.Type
	// codes lists the route's errors in addition to those that every route can return.
	codes   []hawser.Code
	handler func(s *Server) http.Handler
}

// on returns a route that decodes a request into an In, calls do, and writes the resulting Out as
// JSON. An Out that implements [writer] writes itself. The fields of an In have these tags:
//
//	path, query, header  the parameter of that name
//	body                 "json" for an object that must set something, "options" for an object that
//	                     may be missing, "bytes" for up to 1 MiB, "result" for an effect's result,
//	                     "state" for a state
//	required             the parameter or key must be present, because its zero value has a meaning
//	exact                the key holds a name; see package strictjson
//	doc, enum            for openapi.json
//
// A field of an Out with the tag header is sent as a response header.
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
				held := &reservation{}
				if _, carries := any(in).(carrier); carries || takes.body != nil {
					if held, err = s.states.begin(connlimit.CallerOf(r.Context()).Identity); err != nil {
						fail(w, r, err)
						return
					}
					held.path = r.URL.Path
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
					held.end() // free the reserved memory now, because this request carries no state and may wait for minutes
				}
				var budget flowcontrol.MemoryBudget = s.states
				if held.load != nil {
					budget = held
				}
				ctx := flowcontrol.WithMemoryBudget(r.Context(), budget)
				if held.load != nil { // a response may restore further states
					r = r.WithContext(ctx)
				}
				out, err := do(s, ctx, in)
				if err != nil {
					fail(w, r, err)
					return
				}
				allowWrite(w, ioTimeout) // the request's deadline may have passed during a slow upload
				gives.write(w.Header(), reflect.ValueOf(&out).Elem())
				write(w, r, status, out)
			})
		},
	}
}

// opener is implemented by the request types that take a namespace, by embedding the type space or
// named. The method open gives the request a Hawser client for that namespace.
type opener interface {
	open(s *Server, instance string) error
}

// lasting marks a request as long-running. The request types of routes that always wait for an
// event embed it.
type lasting struct{}

func (lasting) lasts() {}

// isStream reports whether a request waits for something to happen, and so may hold its connection for long.
func isStream(in any, r *http.Request) bool {
	if _, lasts := in.(interface{ lasts() }); lasts {
		return true
	}
	mayWait := strings.Contains(r.URL.RawQuery, "wait_ms") || strings.Contains(r.URL.RawQuery, "%") // cheaper than parsing
	return mayWait && strings.Trim(r.URL.Query().Get("wait_ms"), "0") != ""
}

// carrier is implemented by requests whose handler needs memory for a state, in addition to the
// memory for the request body. The method carry gives the request its memory reservation.
type carrier interface{ carry(s *reservation) }

// carrying stores a request's memory reservation. A request type embeds it to implement carrier.
type carrying struct{ reservation *reservation }

func (c *carrying) carry(s *reservation) { c.reservation = s }

// writer is implemented by responses that are not JSON.
type writer interface {
	write(w http.ResponseWriter, r *http.Request)
}

// completer is implemented by JSON responses that depend on the HTTP request itself.
type completer interface {
	complete(h http.Header, r *http.Request)
}

// write sends the value out as the HTTP response.
func write(w http.ResponseWriter, r *http.Request, status int, out any) {
	if itself, ok := out.(writer); ok {
		itself.write(w, r)
		return
	}
	if c, ok := out.(completer); ok {
		c.complete(w.Header(), r)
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
		panic(fmt.Sprintf("cannot encode the response as JSON: %v", err)) // a bug; Server.recover reports it
	}
	return append(text, '\n')
}

// send writes a response with a body, unless the body exceeds the request's Max-Body-Size.
func send(w http.ResponseWriter, r *http.Request, status int, body []byte) {
	if limit, isSet := maxBodySize(r); isSet && len(body) > limit {
		omitBody(w, strconv.Itoa(len(body)))
		return
	}
	sendWhole(w, r, status, body)
}

// sendWhole writes a response with a body of any size.
func sendWhole(w http.ResponseWriter, r *http.Request, status int, body []byte) {
	w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	w.WriteHeader(status)
	_ = writeBody(w, r, body) // the client may have disconnected
}

// These lower-case aliases let responses embed a view. Embedding jsonview.Version directly would
// add a field named Version, which would hide the view's own Version field.
type (
	version = jsonview.Version
	agent   = jsonview.Agent
)
