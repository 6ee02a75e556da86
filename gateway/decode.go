// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"encoding"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/config/strictjson"
)

// parameter is a field of a request struct that is filled from the path, the query or a header.
type parameter struct {
	in, name string
	field    reflect.StructField
	// isRequired is true if a request must have the parameter.
	isRequired bool
	// key is the name as a key of http.Header.
	key string
}

// parameters describes the inputs of a route.
type parameters struct {
	list []*parameter
	// body is the field of the request struct that receives the HTTP body, or nil. If raw is true,
	// the body is not JSON. limit is the max size of the body.
	body  *reflect.StructField
	raw   bool
	limit int
	// isOptional is true if a JSON body may be empty.
	isOptional bool
}

func parametersOf(t reflect.Type) parameters {
	var p parameters
	for _, field := range reflect.VisibleFields(t) {
		for _, in := range []string{"path", "query", "header"} {
			if name, ok := field.Tag.Lookup(in); ok {
				p.list = append(p.list, &parameter{in, name, field, field.Tag.Get("required") != "", http.CanonicalHeaderKey(name)})
			}
		}
		if kind, ok := field.Tag.Lookup("body"); ok {
			p.body, p.raw, p.limit, p.isOptional = &field, kind == "bytes" || kind == "result" || kind == "state", maxJSON, kind == "options"
			switch kind {
			case "result":
				p.limit = hawser.MaxLongEffectResult
			case "state":
				p.limit = hawser.MaxStateSize
			}
		}
	}
	return p
}

// decode fills the struct in with the request's parameters and body. It rejects unknown parameters,
// because a misspelled precondition would otherwise be ignored silently.
func (p parameters) decode(w http.ResponseWriter, r *http.Request, in reflect.Value, held *reservation) error {
	query, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return refuse(hawser.CodeInvalid, r, "the query is malformed: "+err.Error())
	}
	if err := p.setAll(r, query, in); err != nil {
		return err
	}
	return p.readBody(w, r, in, held)
}

// setAll fills the struct in with the parameters from the path, the query and the headers.
func (p parameters) setAll(r *http.Request, query url.Values, in reflect.Value) error {
	if err := p.checkNames(r, query); err != nil {
		return err
	}
	for _, x := range p.list {
		var values []string
		switch x.in {
		case "path":
			values = []string{r.PathValue(x.name)}
		case "query":
			values = query[x.name]
		default:
			values = r.Header[x.key]
		}
		if len(values) == 0 && !x.isRequired {
			continue
		}
		if len(values) == 0 {
			return refuse(hawser.CodeInvalid, r, fmt.Sprintf("%s %s is missing", x.in, x.name))
		}
		if err := x.set(in.FieldByIndex(x.field.Index), values); err != nil {
			return refuse(hawser.CodeInvalid, r, fmt.Sprintf("%s %s: %v", x.in, x.name, err))
		}
	}
	return nil
}

func (p parameters) has(in, name string) bool {
	return slices.ContainsFunc(p.list, func(x *parameter) bool { return x.in == in && x.name == name })
}

// instance returns the value of the Hawser-Instance header if the route declares that header. For
// other routes, the header is used only in the audit log.
func (p parameters) instance(r *http.Request) string {
	if !p.has("header", "Hawser-Instance") {
		return ""
	}
	return strings.TrimSpace(r.Header.Get("Hawser-Instance"))
}

func (p parameters) checkNames(r *http.Request, query url.Values) error {
	var unknown []string
	for name := range query {
		if !p.has("query", name) {
			unknown = append(unknown, name)
		}
	}
	if len(unknown) > 0 {
		return refuse(hawser.CodeInvalid, r, fmt.Sprintf("unknown query parameter %.40q for this route", slices.Min(unknown)))
	}
	for name := range r.Header {
		isNoted := name == "Hawser-Instance" // every route accepts this header, because the audit log records it
		if strings.HasPrefix(name, "Hawser-") && !isNoted && !p.has("header", name) {
			unknown = append(unknown, name)
		}
	}
	if len(unknown) > 0 {
		return refuse(hawser.CodeInvalid, r, fmt.Sprintf("this route does not accept the header %.40s", slices.Min(unknown)))
	}
	return nil
}

func (p parameters) readBody(w http.ResponseWriter, r *http.Request, in reflect.Value, held *reservation) error {
	if encoding := r.Header.Get("Content-Encoding"); encoding != "" && encoding != "identity" {
		return refuse(hawser.CodeInvalid, r, "send the body without Content-Encoding; the node compresses states itself")
	}
	if p.body == nil {
		return checkNoBody(w, r)
	}
	body, err := readBody(w, r, held, p.limit)
	if err != nil {
		return err
	}
	into := in.FieldByIndex(p.body.Index)
	if p.raw {
		into.SetBytes(body)
		return nil
	}
	isSet, err := strictjson.Decode(body, into.Addr().Interface(), strictjson.RefuseUnknown)
	if err == nil && !isSet && !p.isOptional {
		err = errors.New("no field is set; GET /v1/openapi.json lists the fields")
	}
	if err != nil {
		return refuse(hawser.CodeInvalid, r, "invalid JSON body for this route: "+err.Error())
	}
	return nil
}

// checkNoBody rejects a DELETE with a body that the route would ignore. The caller may have meant
// the body to narrow the deletion.
func checkNoBody(w http.ResponseWriter, r *http.Request) error {
	if r.ContentLength == 0 {
		_ = http.NewResponseController(w).SetReadDeadline(time.Time{}) // an expired deadline would cancel the request's context
		return nil
	}
	if r.Method != http.MethodDelete {
		return nil
	}
	const longest = 64
	body, err := io.ReadAll(io.LimitReader(r.Body, longest))
	if err == nil && len(body) < longest {
		if _, err := strictjson.Decode(body, &struct{}{}, strictjson.RefuseUnknown); err == nil {
			return nil
		}
	}
	return refuse(hawser.CodeInvalid, r, "this route does not accept a body; pass the parameters in the query string")
}

// set parses a parameter's values into a field. A repeatable or tags field accepts several values, which a
// header may separate with commas.
func (x *parameter) set(field reflect.Value, values []string) error {
	if field.Kind() == reflect.Pointer {
		field.Set(reflect.New(field.Type().Elem()))
		field = field.Elem()
	}
	switch {
	case field.Type() == reflect.TypeFor[tags]():
		values = []string{strings.Join(values, ",")}
	case !isRepeatable(field.Type()) && len(values) > 1:
		return errors.New("is given more than once")
	case isRepeatable(field.Type()) && x.in == "header":
		values = strings.Split(strings.Join(values, ","), ",")
	}
	for _, value := range values {
		if x.in == "header" { // in a path or query, a trailing space is part of the name
			value = strings.TrimSpace(value)
		}
		if !utf8.ValidString(value) {
			return fmt.Errorf("%.40q is not UTF-8", value)
		}
		if err := setOne(field, value); err != nil {
			return err
		}
	}
	return nil
}

// isRepeatable reports whether a parameter of type t collects several values.
func isRepeatable(t reflect.Type) bool {
	return t.Kind() == reflect.Map || t == reflect.TypeFor[agentTags]() || t == reflect.TypeFor[wantedTags]() || t == reflect.TypeFor[scopes]()
}

func setOne(field reflect.Value, value string) (err error) {
	if text, ok := reflect.TypeAssert[encoding.TextUnmarshaler](field.Addr()); ok {
		return text.UnmarshalText([]byte(value)) //nolint:wrapcheck // the error comes from this package
	}
	switch field.Kind() { //nolint:exhaustive // routes use no other kinds; see TestRoutes
	case reflect.String:
		field.SetString(value)
	case reflect.Bool:
		var b bool
		b, err = strconv.ParseBool(value)
		field.SetBool(b)
	case reflect.Int32:
		var n int64
		n, err = strconv.ParseInt(value, 10, 32)
		field.SetInt(n)
	case reflect.Uint64:
		var n uint64
		n, err = strconv.ParseUint(value, 10, 64)
		field.SetUint(n)
	default:
		panic("unsupported parameter type " + field.Type().String())
	}
	if err != nil {
		return fmt.Errorf("%.40q is not a %s", value, field.Kind())
	}
	return nil
}

// headersOf returns the fields of a response struct that are sent as headers.
func headersOf(t reflect.Type) headers {
	var h headers
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct {
		return nil
	}
	for _, field := range reflect.VisibleFields(t) {
		if name, ok := field.Tag.Lookup("header"); ok {
			h = append(h, parameter{in: "header", name: name, field: field, key: http.CanonicalHeaderKey(name)})
		}
	}
	return h
}

// headers lists the header fields of a response.
type headers []parameter

// write sets the headers that have a value.
func (h headers) write(into http.Header, out reflect.Value) {
	if out.Kind() == reflect.Pointer {
		out = out.Elem()
	}
	for _, x := range h {
		if value := out.FieldByIndex(x.field.Index); !value.IsZero() {
			into[x.key] = []string{fmt.Sprint(value.Interface())}
		}
	}
}
