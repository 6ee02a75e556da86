// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"encoding/base64"
	"encoding/binary"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/codec/record"
)

// page identifies a paginated list. Its page tokens are the base64url encoding of:
//
//	1 byte   format, 1
//	1 byte   kind of list
//	uvarint  generation
//	4 bytes  CRC-32C of the list's scope
//	rest     last item of the previous page
//	4 bytes  CRC-32C of all preceding bytes
//
// A token is valid on any node. It is opaque to callers except package pagetoken, which reads and sets
// the last item. The checksums detect a corrupt token or a token of another list. They do not prevent
// forgery, which can only make a list start elsewhere.
type page struct {
	kind       pageKind
	generation hawser.Generation
	scope      string
}

type pageKind byte

const (
	pageAgents pageKind = iota + 1
	pageVersions
	pageMembers
	pageHoldings
	pageHealth
	pageFindings
	pageTransactions
	pageMessages
	pageCuts
	pageEffects
	pageNamespaces
	pageWaiting
	pageDeleted
	pageTagged
	pageDecisions
	pageUndone
	pageNewestDecisions
	pageRetention
	pageUnstarted
)

const (
	pageFormat = 1
	// maxPageToken exceeds the length of any valid token.
	maxPageToken = 2048
)

// token returns the token of the page after last.
func (p page) token(last string) string {
	b := []byte{pageFormat, byte(p.kind)}
	b = binary.AppendUvarint(b, uint64(p.generation))
	b = binary.BigEndian.AppendUint32(b, record.Checksum([]byte(p.scope)))
	b = append(b, last...)
	b = binary.BigEndian.AppendUint32(b, record.Checksum(b))
	return base64.RawURLEncoding.EncodeToString(b)
}

// parse returns the last item of the previous page, or "" for an empty token.
func (p page) parse(token string) (last string, err error) {
	if token == "" {
		return "", nil
	}
	bad := func(why string) (string, error) {
		return "", &hawser.Error{Code: hawser.CodeInvalid, Op: "list", Msg: "the page token " + why + "; restart the listing without a page token"}
	}
	if len(token) > maxPageToken {
		return bad("is too long")
	}
	b, err := base64.RawURLEncoding.DecodeString(token)
	if err != nil || len(b) < 4 || base64.RawURLEncoding.EncodeToString(b) != token { // the decoder ignores newlines and unused bits
		return bad("is invalid")
	}
	body, sum := b[:len(b)-4], binary.BigEndian.Uint32(b[len(b)-4:])
	if record.Checksum(body) != sum || len(body) < 2 || body[0] != pageFormat {
		return bad("is invalid")
	}
	generation, n := binary.Uvarint(body[2:])
	if n <= 0 || len(body) < 2+n+4 {
		return bad("is truncated")
	}
	if generation != uint64(p.generation) {
		return "", &hawser.Error{Code: hawser.CodeWrongGeneration, Op: "list", Msg: "the page token belongs to another generation of this cluster; restart the listing without a page token"}
	}
	scope := binary.BigEndian.Uint32(body[2+n:])
	if pageKind(body[1]) != p.kind || scope != record.Checksum([]byte(p.scope)) {
		return bad("belongs to another listing")
	}
	return string(body[2+n+4:]), nil
}

// pageOf returns the page that follows token as messages, and the token of the next page, or "" if
// there is none. find returns up to limit items after the given key, and name returns an item's
// key.
func pageOf[T any, M proto.Message](
	list page, token string, asked uint32, find func(after string, limit int) ([]T, error), message func(T) M, name func(T) string,
) (items []M, next string, err error) {
	after, err := list.parse(token)
	if err != nil {
		return nil, "", err
	}
	limit := pageLimit(asked)
	found, err := find(after, limit)
	if err != nil {
		return nil, "", err
	}
	for _, f := range found {
		items = append(items, message(f))
	}
	n := countFitting(items)
	if n == limit || n < len(found) {
		next = list.token(name(found[n-1]))
	}
	return items[:n], next, nil
}

// pageLimit returns the page size for the requested limit.
func pageLimit(asked uint32) int {
	if asked == 0 {
		return hawser.DefaultPage
	}
	return int(min(asked, hawser.MaxPage))
}

// maxPageBytes limits the size of a page. A thousand versions with the maximum labels would be too
// large for one message.
const maxPageBytes = 2 << 20

// countFitting returns how many of items fit on one page, which is at least one unless items is
// empty.
func countFitting[M proto.Message](items []M) int {
	size := 0
	for i, item := range items {
		if size += proto.Size(item); size > maxPageBytes && i > 0 {
			return i
		}
	}
	return len(items)
}

func numberText(n uint64) string { return strconv.FormatUint(n, 36) }

// numberOf parses the output of numberText. It returns 0 for "".
func numberOf(s string) (uint64, error) {
	if s == "" {
		return 0, nil
	}
	n, err := strconv.ParseUint(s, 36, 64)
	if err != nil {
		return 0, &hawser.Error{Code: hawser.CodeInvalid, Op: "list", Msg: "the page token is invalid; restart the listing without a page token"}
	}
	return n, nil
}

// A caller that may read only some agents sees only those agents in lists. Lists are filtered
// before pagination, because a page token contains a name, and a short page would reveal how many
// agents are hidden.

// mergeLists combines one list per name prefix in parts into a single list, sorted by name. It
// returns only the items that belong to the first limit names. find returns the list for one
// prefix.
func mergeLists[T any](parts []string, limit int, find func(part string) ([]T, error), name func(T) string) ([]T, error) {
	if len(parts) == 1 {
		return find(parts[0])
	}
	var all []T
	for _, part := range parts {
		found, err := find(part)
		if err != nil {
			return nil, err
		}
		all = append(all, found...)
		slices.SortStableFunc(all, func(a, b T) int { return strings.Compare(name(a), name(b)) })
		for i, names := 0, 0; i < len(all); i++ {
			if i == 0 || name(all[i]) != name(all[i-1]) {
				names++
			}
			if names > limit {
				all = all[:i]
			}
		}
	}
	return all, nil
}

// visibleAgents is [fsm.View.Agents] for several prefixes.
func visibleAgents(view *fsm.View, namespace string, parts []string, after string, limit int) ([]hawser.Agent, error) {
	return mergeLists(parts, limit, func(part string) ([]hawser.Agent, error) { return view.Agents(namespace, part, after, limit) }, agentName)
}

func agentName(a hawser.Agent) string { return a.ID.Name }

// visibleWaiting is like [fsm.View.Waiting], but combines the results for all name prefixes in parts.
func visibleWaiting(view *fsm.View, namespace string, parts []string, after string, limit int) (all []hawser.Waiting, last string, err error) {
	for _, part := range parts {
		found, end, err := view.Waiting(namespace, part, after, limit)
		if err != nil {
			return nil, "", err
		}
		if all = append(all, found...); end != "" && (last == "" || end < last) {
			last = end
		}
	}
	slices.SortStableFunc(all, func(a, b hawser.Waiting) int { return strings.Compare(a.Agent.Name, b.Agent.Name) })
	if len(all) >= limit && (last == "" || all[limit-1].Agent.Name < last) {
		last = all[limit-1].Agent.Name
	}
	return slices.DeleteFunc(all, func(w hawser.Waiting) bool { return last != "" && w.Agent.Name > last }), last, nil
}

// filterPage returns up to limit items that are visible to the caller and whose names follow the
// name after. It is for lists that cannot be read by prefix.
func filterPage[T any](after string, limit int, find func(after string) ([]T, error), name func(T) string, isVisible func(T) bool) (items []T, err error) {
	for {
		found, err := find(after)
		if err != nil {
			return nil, err
		}
		for _, item := range found {
			if after = name(item); isVisible(item) && len(items) < limit {
				items = append(items, item)
			}
		}
		if len(found) < limit || len(items) == limit {
			return items, nil
		}
	}
}
