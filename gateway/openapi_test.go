// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"bytes"
	"cmp"
	"encoding"
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/app/jsonview"
)

var writeReference = flag.Bool("reference.write", false, "write openapi.json from the routes")

// Claim: openapi.json matches the handlers, because both come from one table.
func TestReference_OpenAPI(t *testing.T) {
	want, err := json.MarshalIndent(newDocument(), "", "  ")
	if err != nil {
		t.Fatal(err)
	}
	want = append(want, '\n')
	if *writeReference {
		if err := os.WriteFile("openapi.json", want, 0o644); err != nil { //nolint:gosec // the file is public
			t.Fatal(err)
		}
		return
	}
	if !bytes.Equal(want, description) {
		t.Error("openapi.json is not what the routes say; run make reference")
	}
}

type object map[string]any

// everywhere lists the error codes that any route may return.
var everywhere = []hawser.Code{
	hawser.CodeInvalid, hawser.CodeUnauthenticated, hawser.CodePermissionDenied, hawser.CodeOverloaded,
	hawser.CodeInternal, hawser.CodeUnimplemented, hawser.CodeUnavailable, hawser.CodeDeadline,
}

// schemaUse identifies what a named schema describes: a Go type, as used in either a request or a
// response.
type schemaUse struct {
	typ       reflect.Type
	isRequest bool
}

type document struct {
	schemas object
	types   map[string]schemaUse
	// isRequest is true while the generator describes a request, because required keys are
	// determined differently. In a response, every key without omitempty is required. In a request,
	// a key is required only if its field has the tag required:"true" or schema:"required".
	isRequest bool
}

// inBothDirections lists the types that appear in both requests and responses. Each has a second
// schema for requests.
var inBothDirections = []reflect.Type{
	reflect.TypeFor[jsonview.LimitValues](), reflect.TypeFor[jsonview.Rules](), reflect.TypeFor[jsonview.Ref](), reflect.TypeFor[inboxNeed](),
}

func (d document) request(t reflect.Type) object {
	d.isRequest = true
	return d.schema(t)
}

func newDocument() object {
	d := document{schemas: object{}, types: map[string]schemaUse{}}
	d.schema(reflect.TypeFor[problem]())
	d.schema(reflect.TypeFor[restoredPart]())
	d.request(reflect.TypeFor[savePart]())
	d.request(reflect.TypeFor[eachPart]())
	d.request(reflect.TypeFor[streamPart]())
	paths := object{}
	for _, r := range routes {
		path := strings.ReplaceAll(r.path, "...", "")
		if paths[path] == nil {
			paths[path] = object{}
		}
		paths[path].(object)[strings.ToLower(r.method)] = d.operation(r)
	}
	return object{
		"openapi": "3.1.0",
		"info": object{
			"title": "Hawser", "version": "1", "license": object{"name": "Apache-2.0", "identifier": "Apache-2.0"},
			"description": "The HTTP API of every node. An agent's name is the last part of a path, and its slashes are not escaped.",
		},
		"servers": []object{{"url": "http://127.0.0.1:7480"}},
		// The empty alternative means that no token is needed, as on clusters without access
		// control or with a client certificate.
		"security": []object{{"token": []string{}}, {}},
		"paths":    paths,
		"components": object{"schemas": d.schemas, "securitySchemes": object{"token": object{
			"type": "http", "scheme": "bearer", "description": "a token from `hawser token create`, for clusters with access control",
		}}},
	}
}

var words = regexp.MustCompile(`[A-Za-z]+`)

func (d document) operation(r route) object {
	o := object{"summary": r.summary, "operationId": strings.ToLower(r.method) + "_" + strings.Join(words.FindAllString(strings.TrimPrefix(r.path, "/v1/"), -1), "_")}
	takes := parametersOf(r.in)
	var list []object
	for _, x := range takes.list {
		if x.name == "Content-Type" { // OpenAPI describes Content-Type with the body, not as a parameter
			continue
		}
		p := object{"name": x.name, "in": x.in, "schema": d.text(x.field), "description": x.field.Tag.Get("doc")}
		if x.in == "path" || x.isRequired {
			p["required"] = true
		}
		list = append(list, p)
	}
	if list != nil {
		o["parameters"] = list
	}
	if takes.raw {
		o["requestBody"] = object{"required": true, "content": object{"*/*": object{"schema": object{"description": takes.body.Tag.Get("doc")}}}}
	} else if takes.body != nil {
		o["requestBody"] = object{"required": !takes.isOptional, "content": object{"application/json": object{"schema": d.request(takes.body.Type)}}}
	}
	o["responses"] = d.responses(r)
	return o
}

func (d document) responses(r route) object {
	answer := object{"description": http.StatusText(r.status)}
	if gives := headersOf(r.out); gives != nil {
		names := object{}
		for _, x := range gives {
			header := object{"schema": d.text(x.field)}
			if doc := x.field.Tag.Get("doc"); doc != "" {
				header["description"] = doc
			}
			names[x.name] = header
		}
		answer["headers"] = names
	}
	_, itself := reflect.TypeAssert[writer](reflect.Zero(r.out))
	switch {
	case itself && r.method != http.MethodHead:
		answer["content"] = object{"*/*": object{}}
	case !itself && r.status != http.StatusNoContent:
		answer["content"] = object{"application/json": object{"schema": d.schema(r.out)}}
	}
	all := object{fmt.Sprint(r.status): answer}
	if r.out == reflect.TypeFor[*stateAnswer]() {
		all["304"] = object{"description": "the version matches If-None-Match"}
		if r.method == http.MethodGet {
			all["206"] = object{"description": "the requested range of the state", "content": object{"*/*": object{}}}
			all["416"] = object{"description": "the state has no such Range"}
		}
	}
	if r.in == reflect.TypeFor[followRequest]() && r.method == http.MethodGet {
		all["204"] = object{"description": "the stream has ended at the given end event, or a long poll found no event"}
		all["304"] = object{"description": "with offset: the page matches If-None-Match"}
	}
	byStatus := map[int][]string{}
	for _, code := range slices.Concat(everywhere, r.codes) {
		f := faults[code]
		byStatus[f.status] = append(byStatus[f.status], f.name)
	}
	for status, codes := range byStatus {
		slices.Sort(codes)
		refusal := object{"description": strings.Join(slices.Compact(codes), ", ")}
		if r.method != http.MethodHead {
			refusal["content"] = object{"application/problem+json": object{"schema": object{"$ref": "#/components/schemas/problem"}}}
		}
		all[fmt.Sprint(status)] = refusal
	}
	return all
}

// text returns the schema of a parameter.
func (d document) text(field reflect.StructField) object {
	t := field.Type
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	_, parses := reflect.TypeAssert[encoding.TextUnmarshaler](reflect.New(t))
	switch {
	case isRepeatable(t) && field.Tag.Get("query") != "":
		return object{"type": "array", "items": object{"type": "string"}}
	case parses || t.Kind() == reflect.String || t.Kind() == reflect.Uint64 && field.Tag.Get("header") != "":
		return withEnum(object{"type": "string"}, field)
	}
	return d.schema(t)
}

func withEnum(schema object, field reflect.StructField) object {
	if values := field.Tag.Get("enum"); values != "" {
		schema["enum"] = strings.Split(values, ",")
	}
	return schema
}

// schema returns the JSON schema of a type. The schema of a named struct is stored among the
// components.
func (d document) schema(t reflect.Type) object {
	switch {
	case t == reflect.TypeFor[time.Time]():
		return object{"type": "string", "format": "date-time"}
	case t == reflect.TypeFor[json.RawMessage]():
		return object{}
	case t.Implements(reflect.TypeFor[encoding.TextMarshaler]()):
		return object{"type": "string"}
	}
	switch t.Kind() { //nolint:exhaustive // the schema generator panics for any kind that is not listed
	case reflect.Pointer:
		return d.schema(t.Elem())
	case reflect.String:
		return object{"type": "string"}
	case reflect.Bool:
		return object{"type": "boolean"}
	case reflect.Int, reflect.Int32, reflect.Int64, reflect.Uint32, reflect.Uint64:
		return object{"type": "integer"}
	case reflect.Float64:
		return object{"type": "number"}
	case reflect.Map:
		return object{"type": "object", "additionalProperties": d.schema(t.Elem())}
	case reflect.Slice:
		if t.Elem().Kind() == reflect.Uint8 {
			return object{"type": "string", "contentEncoding": "base64"}
		}
		return object{"type": "array", "items": d.schema(t.Elem())}
	case reflect.Struct:
		if t.Name() == "" {
			return d.fields(t)
		}
		name := strings.ToLower(t.Name()[:1]) + t.Name()[1:]
		if d.isRequest && slices.Contains(inBothDirections, t) {
			name += "Input"
		}
		use := schemaUse{t, d.isRequest}
		if other, known := d.types[name]; !known {
			d.types[name] = use
			d.schemas[name] = d.fields(t)
		} else if other != use {
			panic(fmt.Sprintf("%v and %v would have one schema; rename one, or see inBothDirections", other, use))
		}
		return object{"$ref": "#/components/schemas/" + name}
	}
	panic("no schema for " + t.String())
}

func (d document) fields(t reflect.Type) object {
	properties, required := object{}, []string{}
	for _, field := range reflect.VisibleFields(t) {
		name, options, _ := strings.Cut(field.Tag.Get("json"), ",")
		if name == "-" || field.Anonymous && name == "" || !field.IsExported() {
			continue
		}
		schema := withEnum(d.schema(field.Type), field)
		if doc := field.Tag.Get("doc"); doc != "" {
			schema["description"] = doc
		}
		name = cmp.Or(name, field.Name)
		properties[name] = schema
		isRequired := !strings.Contains(options, "omit")
		if d.isRequest {
			isRequired = field.Tag.Get("required") != "" || field.Tag.Get("schema") == "required"
		}
		if isRequired {
			required = append(required, name)
		}
	}
	return object{"type": "object", "properties": properties, "required": required}
}
