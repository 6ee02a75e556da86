// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package httpclient

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/codec/delta"
)

// Agent is one caller's handle to an agent. It is not safe for concurrent use.
type Agent struct {
	client *Client
	name   string
	seen   string // the Hawser-Seen header of the latest response that had one
	fence  string // the fence sent with writes, or "" without a claim
}

// Agent returns a handle to the named agent, without contacting the cluster.
func (c *Client) Agent(name string) *Agent { return &Agent{client: c, name: name} }

// Name returns the agent's name.
func (a *Agent) Name() string { return a.name }

// Seen reports whether the handle has received the agent's highest version number in a Hawser-Seen
// response header. Until then, writes must be conditional.
func (a *Agent) Seen() bool { return a.seen != "" }

// Fetch requests the agent's metadata. If the agent exists, [Agent.Seen] returns true afterward.
func (a *Agent) Fetch(ctx context.Context) error {
	got, err := a.client.do(ctx, request{method: http.MethodGet, path: "agents/" + a.name})
	a.learn(got)
	return err
}

func (a *Agent) learn(got answer) {
	if seen := got.header.Get("Hawser-Seen"); seen != "" {
		a.seen = seen
	}
}

func newKey() string {
	var key [16]byte
	_, _ = rand.Read(key[:]) // never fails
	return hex.EncodeToString(key[:])
}

// headers returns the headers for a new write. If expect is not nil, the write requires that head.
func (a *Agent) headers(expect *uint64) map[string]string {
	h := a.fenced(map[string]string{"Idempotency-Key": newKey()})
	if a.seen != "" {
		h["Hawser-Seen"] = a.seen
	}
	switch {
	case expect == nil:
	case *expect == 0:
		h["If-None-Match"] = "*"
	default:
		h["If-Match"] = quote(*expect)
	}
	return h
}

// fenced adds the fence to h if the caller owns the agent.
func (a *Agent) fenced(h map[string]string) map[string]string {
	if a.fence != "" {
		h["Hawser-Fence"] = a.fence
	}
	return h
}

func quote(number uint64) string { return strconv.Quote(strconv.FormatUint(number, 10)) }

func digestOf(state []byte) string {
	sum := sha256.Sum256(state)
	return "sha-256=:" + base64.StdEncoding.EncodeToString(sum[:]) + ":"
}

// write sends a request that creates a version.
func (a *Agent) write(ctx context.Context, r request) (hawser.Version, error) {
	r.header["Hawser-Instance"] = a.client.instance
	var made struct {
		Version, Revision uint64
		CreatedAt         time.Time `json:"created_at"`
	}
	got, err := a.client.call(ctx, r, &made)
	a.learn(got)
	return hawser.Version{Number: made.Version, Revision: hawser.Revision(made.Revision), CreatedAt: made.CreatedAt}, err
}

// Save saves state. If expect is not nil, the head must equal it.
func (a *Agent) Save(ctx context.Context, state []byte, expect *uint64) (hawser.Version, error) {
	h := a.headers(expect)
	h["Repr-Digest"] = digestOf(state)
	return a.write(ctx, request{method: http.MethodPut, path: "state/" + a.name, header: h, body: state})
}

// SaveDelta saves state as a delta against base, the state of version expect. It sends the full
// state if the node requires a keyframe.
func (a *Agent) SaveDelta(ctx context.Context, base, state []byte, expect uint64) (hawser.Version, error) {
	r := request{method: http.MethodPut, path: "state/" + a.name, header: a.headers(&expect), body: delta.Encode(base, state)}
	r.header["Repr-Digest"] = digestOf(state)
	r.header["Content-Type"] = "application/vnd.hawser.delta"
	v, err := a.write(ctx, r)
	if hawser.CodeOf(err) != hawser.CodeKeyframeNeeded {
		return v, err
	}
	delete(r.header, "Content-Type")
	r.body, r.sent = state, 1 // keep the idempotency key, because an earlier attempt may have been executed
	return a.write(ctx, r)
}

// Rollback rolls back to a version if the head is expect.
func (a *Agent) Rollback(ctx context.Context, number, expect uint64) (hawser.Version, error) {
	body := fmt.Appendf(nil, `{"version":%d}`, number)
	return a.write(ctx, request{method: http.MethodPost, path: "rollback/" + a.name, header: a.headers(&expect), body: body})
}

// Delete deletes the agent if the head is expect.
func (a *Agent) Delete(ctx context.Context, expect uint64) error {
	got, err := a.client.do(ctx, request{method: http.MethodDelete, path: "state/" + a.name, header: a.headers(&expect)})
	a.learn(got)
	return err
}

// Restored is the result of Restore.
type Restored struct {
	Number, Revision uint64
	State            []byte
}

// Restore reads a version, or the head if number is 0. consistency is "" or a value for the
// Hawser-Consistency header.
func (a *Agent) Restore(ctx context.Context, number uint64, consistency string) (Restored, error) {
	r := request{method: http.MethodGet, path: "state/" + a.name, query: url.Values{"version": {strconv.FormatUint(number, 10)}}}
	if consistency != "" {
		r.header = map[string]string{"Hawser-Consistency": consistency}
	}
	got, err := a.client.do(ctx, r)
	if err != nil {
		return Restored{}, err
	}
	if has := got.header.Get("Repr-Digest"); has != digestOf(got.body) {
		return Restored{}, &hawser.Error{Code: hawser.CodeCorrupt, Op: "restore", Key: a.name, Msg: "the state does not match the SHA-256 checksum " + has}
	}
	a.learn(got)
	out := Restored{State: got.body}
	out.Number, err = strconv.ParseUint(strings.Trim(got.header.Get("ETag"), `"`), 10, 64)
	if err == nil {
		out.Revision, err = strconv.ParseUint(got.header.Get("Hawser-Revision"), 10, 64)
	}
	return out, err
}

// Effect is the journal entry of an effect.
type Effect struct {
	Run                bool // the caller must run the effect now
	State, Key, Reason string
	Result             string
}

// BeginEffect begins an effect, or returns its recorded result.
func (a *Agent) BeginEffect(ctx context.Context, id, policy string) (e Effect, err error) {
	r := request{
		method: http.MethodPost, path: "effects/" + a.name, query: url.Values{"id": {id}, "policy": {policy}},
		header: a.fenced(map[string]string{"Idempotency-Key": newKey(), "Hawser-Instance": a.client.instance}),
	}
	_, err = a.client.call(ctx, r, &e)
	return e, err
}

// FinishEffect records the result of an effect, or the reason that it failed.
func (a *Agent) FinishEffect(ctx context.Context, id, result, failed string) error {
	r := request{method: http.MethodPut, path: "effects/" + a.name, query: url.Values{"id": {id}}, header: a.fenced(map[string]string{}), body: []byte(result)}
	if failed != "" {
		r.query.Set("failed", failed)
	}
	_, err := a.client.do(ctx, r)
	return err
}

// SaveWithEffect saves state unconditionally, together with the result of an effect.
func (a *Agent) SaveWithEffect(ctx context.Context, state []byte, id, result string) (hawser.Version, error) {
	part := map[string]any{"agent": a.name, "size": len(state), "seen": a.seen, "effects": []map[string]string{{"id": id, "result": result}}}
	if a.fence != "" {
		part["fence"] = a.fence
	}
	line, err := json.Marshal(part)
	if err != nil {
		return hawser.Version{}, err
	}
	r := request{method: http.MethodPost, path: "save-all", header: map[string]string{"Idempotency-Key": newKey()}, body: append(append(line, '\n'), state...)}
	var made struct {
		Versions []struct {
			Version, Revision uint64
			CreatedAt         time.Time `json:"created_at"`
			Seen              string
		}
	}
	if _, err := a.client.call(ctx, r, &made); err != nil {
		return hawser.Version{}, err
	}
	if len(made.Versions) != 1 {
		return hawser.Version{}, fmt.Errorf("save-all of one agent made %d versions", len(made.Versions))
	}
	v := made.Versions[0]
	a.seen = v.Seen
	return hawser.Version{Number: v.Version, Revision: hawser.Revision(v.Revision), CreatedAt: v.CreatedAt}, nil
}
