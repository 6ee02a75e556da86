// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client"
)

// nonce is 16 bytes in hex.
type nonce [16]byte

// UnmarshalText implements encoding.TextUnmarshaler.
func (n *nonce) UnmarshalText(text []byte) error {
	if len(text) != hex.EncodedLen(len(n)) {
		return fmt.Errorf("%.40q is not 32 hex digits", text)
	}
	if _, err := hex.Decode(n[:], text); err != nil {
		return fmt.Errorf("%.40q is not 32 hex digits", text)
	}
	if *n == (nonce{}) {
		return errors.New("must not be all zeros; generate a random value")
	}
	return nil
}

// idempotencyKey is a nonce that may also be written as a UUID, and in quotes.
type idempotencyKey nonce

// UnmarshalText implements encoding.TextUnmarshaler.
func (k *idempotencyKey) UnmarshalText(text []byte) error {
	if len(text) > 1 && text[0] == '"' && text[len(text)-1] == '"' {
		text = text[1 : len(text)-1]
	}
	if len(text) == 36 && text[8] == '-' && text[13] == '-' && text[18] == '-' && text[23] == '-' {
		text = slices.Concat(text[:8], text[9:13], text[14:18], text[19:23], text[24:])
	}
	return (*nonce)(k).UnmarshalText(text)
}

// seen is the newest version number of an agent that a caller has seen, with the cluster's
// generation.
type seen struct {
	generation hawser.Generation
	number     uint64
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (s *seen) UnmarshalText(text []byte) error {
	generation, number, _ := strings.Cut(string(text), ".")
	g, err := strconv.ParseUint(generation, 10, 64)
	n, numberErr := strconv.ParseUint(number, 10, 64)
	if err != nil || numberErr != nil {
		return fmt.Errorf("%.40q is not a value that a node has returned; send the value back unchanged", text)
	}
	*s = seen{hawser.Generation(g), n}
	return nil
}

// MarshalText implements encoding.TextMarshaler.
func (s seen) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

func (s seen) String() string { return fmt.Sprintf("%d.%d", s.generation, s.number) }

// hexHash is a SHA-256 hash in hex.
type hexHash hawser.Hash

// UnmarshalText implements encoding.TextUnmarshaler.
func (h *hexHash) UnmarshalText(text []byte) error {
	sum, err := hex.DecodeString(string(text))
	if err != nil || len(sum) != len(h) {
		return fmt.Errorf("%.80q is not 64 hex digits", text)
	}
	*h = hexHash(sum)
	return nil
}

// digest is the SHA-256 hash in a Repr-Digest header (RFC 9530). It is zero if the header has none.
type digest hawser.Hash

// UnmarshalText implements encoding.TextUnmarshaler. Other algorithms are ignored.
func (d *digest) UnmarshalText(text []byte) error {
	for item := range strings.SplitSeq(string(text), ",") {
		algorithm, value, _ := strings.Cut(strings.TrimSpace(item), "=")
		if algorithm != "sha-256" {
			continue
		}
		sum, err := base64.StdEncoding.DecodeString(strings.TrimSuffix(strings.TrimPrefix(value, ":"), ":"))
		if err != nil || len(sum) != sha256.Size {
			return fmt.Errorf("%.80q is not of the form sha-256=:BASE64: (RFC 9530)", text)
		}
		if *d != (digest{}) && *d != digest(sum) {
			return errors.New("sha-256 is given twice, with different values")
		}
		*d = digest(sum)
	}
	return nil
}

func (d digest) String() string { return "sha-256=:" + base64.StdEncoding.EncodeToString(d[:]) + ":" }

// labels is a set of key=value pairs, with both parts percent-encoded.
type labels map[string]string

// UnmarshalText implements encoding.TextUnmarshaler by adding one label.
func (l *labels) UnmarshalText(text []byte) error {
	key, value, ok := strings.Cut(string(text), "=")
	key, keyErr := url.PathUnescape(key)
	value, valueErr := url.PathUnescape(value)
	if !ok || keyErr != nil || valueErr != nil {
		return fmt.Errorf("%.80q is not a percent-encoded key=value pair", text)
	}
	if !utf8.ValidString(key) || !utf8.ValidString(value) {
		return fmt.Errorf("%.80q is not UTF-8", text)
	}
	return addLabel(l, key, value)
}

// addLabel adds a label to a map, which may be nil. It rejects a second value for a key.
func addLabel[M ~map[string]string](to *M, key, value string) error {
	if first, isGiven := (*to)[key]; isGiven && first != value {
		return fmt.Errorf("the key %.80q is given twice, with different values; a label has one value", key)
	}
	if *to == nil {
		*to = M{}
	}
	(*to)[key] = value
	return nil
}

func (l labels) String() string {
	list := make([]string, 0, len(l))
	for _, key := range slices.Sorted(maps.Keys(l)) {
		list = append(list, escape(key)+"="+escape(l[key]))
	}
	return strings.Join(list, ", ")
}

// escape percent-encodes a key or value so that it is safe in a header and in a list of labels.
func escape(s string) string { return strings.ReplaceAll(url.QueryEscape(s), "+", "%20") }

// scopes lists the scopes of a step's transactions.
type scopes []string

// UnmarshalText implements encoding.TextUnmarshaler by adding one scope.
func (s *scopes) UnmarshalText(text []byte) error {
	scope, err := url.PathUnescape(string(text))
	if err != nil || !utf8.ValidString(scope) {
		return fmt.Errorf("%.80q is not percent-encoded UTF-8", text)
	}
	*s = append(*s, scope)
	return nil
}

// wanted is a set of key=value labels to search for. Both parts are literal, and the key ends at the
// first "=".
type wanted map[string]string

// UnmarshalText implements encoding.TextUnmarshaler by adding one label.
func (l *wanted) UnmarshalText(text []byte) error {
	key, value, ok := strings.Cut(string(text), "=")
	if !ok {
		return fmt.Errorf("%.80q is not key=value", text)
	}
	return addLabel(l, key, value)
}

// encodedFilter is the part of a request that selects labels whose keys contain "=". It is a separate
// parameter because "%" is literal in the parameter label.
type encodedFilter struct {
	Encoded labels `query:"encoded_label" doc:"like label, with the key and the value percent-encoded, so that the key can contain ="`
}

// with returns the labels of the filter together with the labels in literal.
func (f encodedFilter) with(literal wanted) (wanted, error) {
	all := maps.Clone(literal)
	for key, value := range f.Encoded {
		if err := addLabel(&all, key, value); err != nil {
			return nil, invalid("encoded_label", err.Error())
		}
	}
	return all, nil
}

func (l wanted) options() []client.ListOption {
	options := make([]client.ListOption, 0, len(l))
	for key, value := range l {
		options = append(options, client.HasLabel(key, value))
	}
	return options
}

// consistency is the consistency level of a read. The zero value is linearizable.
type consistency struct {
	stale    bool
	revision hawser.Revision
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (c *consistency) UnmarshalText(text []byte) error {
	revision, ok := strings.CutPrefix(string(text), "revision=")
	n, err := strconv.ParseUint(revision, 10, 64)
	switch {
	case string(text) == "stale":
		c.stale = true
	case ok && err == nil:
		c.revision = hawser.Revision(n)
	default:
		return fmt.Errorf("%.40q is neither stale nor revision=NUMBER", text)
	}
	return nil
}

func (c consistency) options() []client.ReadOption {
	switch {
	case c.revision != 0:
		return []client.ReadOption{client.MinRevision(c.revision)}
	case c.stale:
		return []client.ReadOption{client.Stale()}
	}
	return nil
}

// proto is like options, for a call that bypasses package client.
func (c consistency) proto() *hawserv1.ReadOptions {
	if c == (consistency{}) {
		return &hawserv1.ReadOptions{}
	}
	return &hawserv1.ReadOptions{Consistency: hawserv1.Consistency_CONSISTENCY_STALE, MinRevision: uint64(c.revision)}
}

// MarshalText implements encoding.TextMarshaler.
func (n nonce) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, n[:]), nil }

// millis is a time in milliseconds.
type millis time.Duration

// UnmarshalText implements encoding.TextUnmarshaler.
func (m *millis) UnmarshalText(text []byte) error {
	n, err := strconv.ParseUint(string(text), 10, 32)
	if err != nil {
		return fmt.Errorf("%.40q is not a number of milliseconds", text)
	}
	*m = millis(time.Duration(n) * time.Millisecond)
	return nil
}

// span is the byte range [first, end). An end of 0 means no range.
type span struct{ first, end int64 }

// UnmarshalText implements encoding.TextUnmarshaler. It accepts "bytes=0-65535" and "bytes=65536-".
// It ignores other forms, as HTTP allows, and the response is then the whole state.
func (s *span) UnmarshalText(text []byte) error {
	numbers, isBytes := strings.CutPrefix(string(text), "bytes=")
	first, last, isRange := strings.Cut(numbers, "-")
	from, err := strconv.ParseInt(first, 10, 64)
	if !isBytes || !isRange || err != nil || from < 0 {
		return nil //nolint:nilerr // unsupported ranges are ignored
	}
	to, err := strconv.ParseInt(last, 10, 64)
	if last != "" && (err != nil || to < from || to == math.MaxInt64) {
		return nil //nolint:nilerr // unsupported ranges are ignored
	}
	*s = span{from, math.MaxInt64}
	if last != "" {
		s.end = to + 1
	}
	return nil
}

// of returns the part of b that s selects, and the status for the response. It reports false if the
// range starts beyond the end of b.
func (s span) of(b []byte) (status int, part []byte, ok bool) {
	if s.end == 0 || len(b) == 0 {
		return http.StatusOK, b, true
	}
	if s.first >= int64(len(b)) {
		return 0, nil, false
	}
	return http.StatusPartialContent, b[s.first:min(s.end, int64(len(b)))], true
}
