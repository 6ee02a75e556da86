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

// Agent is an agent as one caller knows it. It is for one goroutine.
type Agent struct {
	client *Client
	name   string
	seen   string // the newest Hawser-Seen
	fence  string // of the claim under which it is written to, "" for none
}

// Agent returns an agent of which nothing is known yet.
func (c *Client) Agent(name string) *Agent { return &Agent{client: c, name: name} }

// Name returns the agent's name.
func (a *Agent) Name() string { return a.name }

// Seen reports whether an answer has told of the agent. Until then a write needs a condition.
func (a *Agent) Seen() bool { return a.seen != "" }

// Look asks for the agent, so that it is seen if there is one.
func (a *Agent) Look(ctx context.Context) error {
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

// headers returns those of a new write, which has the condition that the head is expect; nil
// for none.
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

// fenced adds the proof that the caller owns the agent, if it does.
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

// write does a write that makes a version.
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

// Save saves a state if the head is expect, nil for any.
func (a *Agent) Save(ctx context.Context, state []byte, expect *uint64) (hawser.Version, error) {
	h := a.headers(expect)
	h["Repr-Digest"] = digestOf(state)
	return a.write(ctx, request{method: http.MethodPut, path: "state/" + a.name, header: h, body: state})
}

// SaveDelta saves a state by what differs from the version expect, whose state is base, and
// whole if the node wants that.
func (a *Agent) SaveDelta(ctx context.Context, base, state []byte, expect uint64) (hawser.Version, error) {
	r := request{method: http.MethodPut, path: "state/" + a.name, header: a.headers(&expect), body: delta.Encode(base, state)}
	r.header["Repr-Digest"] = digestOf(state)
	r.header["Content-Type"] = "application/vnd.hawser.delta"
	v, err := a.write(ctx, r)
	if hawser.CodeOf(err) != hawser.CodeKeyframeNeeded {
		return v, err
	}
	delete(r.header, "Content-Type")
	r.body, r.sent = state, 1 // under the same key: an attempt before this answer may have been executed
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

// Restored is a state that was read.
type Restored struct {
	Number, Revision uint64
	State            []byte
}

// Restore reads a version, the head for 0. Consistency is "" or what Hawser-Consistency takes.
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
		return Restored{}, &hawser.Error{Code: hawser.CodeCorrupt, Op: "restore", Key: a.name, Msg: "the state has another SHA-256 than " + has}
	}
	a.learn(got)
	out := Restored{State: got.body}
	out.Number, err = strconv.ParseUint(strings.Trim(got.header.Get("ETag"), `"`), 10, 64)
	if err == nil {
		out.Revision, err = strconv.ParseUint(got.header.Get("Hawser-Revision"), 10, 64)
	}
	return out, err
}

// Effect is what an effect's journal says.
type Effect struct {
	Run                bool // now, by the caller
	State, Key, Reason string
	Result             string
}

// BeginEffect begins an effect, or says how it ended.
func (a *Agent) BeginEffect(ctx context.Context, id, policy string) (e Effect, err error) {
	r := request{
		method: http.MethodPost, path: "effects/" + a.name, query: url.Values{"id": {id}, "policy": {policy}},
		header: a.fenced(map[string]string{"Idempotency-Key": newKey(), "Hawser-Instance": a.client.instance}),
	}
	_, err = a.client.call(ctx, r, &e)
	return e, err
}

// FinishEffect records the result of an effect, or why it did not happen.
func (a *Agent) FinishEffect(ctx context.Context, id, result, failed string) error {
	r := request{method: http.MethodPut, path: "effects/" + a.name, query: url.Values{"id": {id}}, header: a.fenced(map[string]string{}), body: []byte(result)}
	if failed != "" {
		r.query.Set("failed", failed)
	}
	_, err := a.client.do(ctx, r)
	return err
}

// SaveWithEffect saves a state, whatever the head is, and the result of an effect with it.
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
