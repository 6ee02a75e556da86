// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package graft

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"strconv"
	"strings"
)

// leaves holds the numbers, strings and booleans of a state, by their JSON pointer. It also marks the objects,
// because the member of a set has no content.
type leaves map[string]any

// object marks a JSON object in [leaves].
type object struct{}

var escaper = strings.NewReplacer("~", "~0", "/", "~1")

// leavesOf returns the leaves of a state. A state that JSON cannot encode has none.
func leavesOf(state any) leaves {
	all := leaves{}
	data, err := json.Marshal(state)
	if err != nil {
		return all
	}
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	var value any
	if decoder.Decode(&value) == nil {
		all.add("", value)
	}
	return all
}

func (l leaves) add(path string, value any) {
	switch value := value.(type) {
	case nil:
	case map[string]any:
		l[path] = object{}
		for key, item := range value {
			l.add(path+"/"+escaper.Replace(key), item)
		}
	case []any:
		for i, item := range value {
			l.add(path+"/"+strconv.Itoa(i), item)
		}
	default:
		l[path] = value
	}
}

// Differs reports whether two states differ at or below the path of the conflict.
func (c Conflict) Differs(a, b any) bool {
	prefix := strings.TrimSuffix(c.Path, "/") + "/"
	below := func(state any) leaves {
		all := leavesOf(state)
		maps.DeleteFunc(all, func(path string, _ any) bool { return !strings.HasPrefix(path+"/", prefix) })
		return all
	}
	return !maps.Equal(below(a), below(b))
}

// maxFields limits the changed fields that are watched during one step.
const maxFields = 100_000

// changedField is the value that a transaction has given to a field. It is nil for a removed field.
type changedField struct {
	value any
	txn   string
}

// changedFields holds the fields that transactions have changed, by their path.
type changedFields map[string]changedField

// add records the changes of one wait.
func (c changedFields) add(txn string, before, after leaves) {
	if len(c) > maxFields {
		clear(c)
	}
	for _, side := range []leaves{before, after} {
		for path := range side {
			if before[path] != after[path] {
				c[path] = changedField{after[path], txn}
			}
		}
	}
}

// takeChanged forgets the fields that have another value in now, and returns the first of them.
func (c changedFields) takeChanged(now leaves) (first Conflict, found bool) {
	for path, f := range c {
		if now[path] == f.value {
			continue
		}
		delete(c, path)
		if !found || path < first.Path {
			first = Conflict{cmp.Or(path, "/"), f.txn}
			found = true
		}
	}
	return first, found
}
