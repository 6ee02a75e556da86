// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package archiveview

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"iter"
	"reflect"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/snapshot"
)

// Record is the JSON form of an archive's header or of one item. The names of the types and fields are
// those of package snapshot in snake case, so a record lacks no field, and its keys are as stable as
// that package.
type Record struct {
	Type   string `json:"type"`
	Fields any    `json:"record"`
}

// Records lists the header and all items, in the order of the archive. Versions and effects name their
// agents. Unless withStates is set, the data of keyframes and deltas is null.
func (v View) Records(ctx context.Context, withStates bool) iter.Seq2[Record, error] {
	return sequence(func(emit func(Record, error) error) error {
		access, err := v.archive.Access()
		if err := emit(recordOf(new(v.Header())), err); err != nil {
			return err
		}
		if err := access.Each(func(item snapshot.Item) error { return emit(recordOf(item), nil) }); err != nil {
			return err
		}
		r := recorder{withStates: withStates}
		for encoded, err := range v.archive.Encoded() {
			if err = cmp.Or(err, context.Cause(ctx)); err == nil {
				err = emit(r.record(encoded))
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// recorder converts consecutive items.
type recorder struct {
	withStates bool
	// owner is the agent of the last Agent or Journal item.
	owner hawser.AgentID
}

func (r *recorder) record(encoded []byte) (Record, error) {
	item, err := snapshot.ParseItem(encoded)
	if err != nil {
		return Record{}, err
	}
	switch item := item.(type) {
	case *snapshot.Agent:
		r.owner = item.ID
	case *snapshot.Journal:
		r.owner = item.Owner
	case *snapshot.Version:
		item.Agent = r.owner
	case *snapshot.Effect:
		item.Agent = r.owner
	case *snapshot.Content:
		if !r.withStates {
			item.Data = nil
		}
	case *snapshot.Part:
		if !r.withStates {
			item.Data = nil
		}
	}
	return recordOf(item), nil
}

func recordOf(pointer any) Record {
	value := reflect.ValueOf(pointer).Elem()
	return Record{snakeCase(value.Type().Name()), plain(value)}
}

// timeFields names the int64 fields of items that hold Unix nanoseconds.
var timeFields = []string{"Begun", "Created", "Deadline", "Decided", "Deleted", "Evicted", "Expires", "Joined", "Sent", "Since", "Time", "Touched"}

// plain returns the value to encode as JSON: hex for hashes and IDs, and names for enumerations.
func plain(v reflect.Value) any {
	switch value := v.Interface().(type) {
	case time.Time:
		if value.IsZero() {
			return nil
		}
		return value
	case []byte:
		return value
	case fmt.Stringer:
		if v.Kind() == reflect.Uint8 {
			return value.String()
		}
	}
	switch v.Kind() { //nolint:exhaustive // package json encodes the other kinds
	case reflect.Array:
		return hex.EncodeToString(v.Bytes())
	case reflect.Slice:
		list := make([]any, v.Len())
		for i := range list {
			list[i] = plain(v.Index(i))
		}
		return list
	case reflect.Struct:
		object := map[string]any{}
		addFields(object, v)
		return object
	}
	return v.Interface()
}

func addFields(object map[string]any, of reflect.Value) {
	for field, value := range of.Fields() {
		isTime := value.Kind() == reflect.Int64 && slices.Contains(timeFields, field.Name)
		switch key := snakeCase(field.Name); {
		case !field.IsExported():
		case field.Anonymous:
			addFields(object, value)
		case isTime && value.IsZero():
			object[key] = nil
		case isTime:
			object[key] = table.Unix(value.Int())
		default:
			object[key] = plain(value)
		}
	}
}

// snakeCase converts a name such as ClusterID to cluster_id.
func snakeCase(name string) string {
	var key strings.Builder
	for i, r := range name {
		if i > 0 && unicode.IsUpper(r) && unicode.IsLower(rune(name[i-1])) {
			key.WriteByte('_')
		}
		key.WriteRune(unicode.ToLower(r))
	}
	return key.String()
}
