// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client/internal/jsontype"
	"github.com/hawserdb/hawser/internal/config"
)

// checkAnswer returns an error if encoding/json has decoded data into value without reading an answer from
// it. It ignores null and unknown members, and leaves zero values in their place.
func checkAnswer(data []byte, value reflect.Value) error {
	t := jsontype.Indirect(value.Type())
	if report := unreadError(data, reflect.Indirect(value)); report != nil {
		return hawser.Errorf(hawser.CodeInvalid, "decode", "", "the answer reports the error %.200s, and a %v has no field for it",
			config.RedactError(string(report)), t)
	}
	if t.Size() > 0 && isIgnored(data, value) { // an empty struct is only an acknowledgement
		return hawser.Errorf(hawser.CodeInvalid, "decode", "", "the answer sets no part of a %v; to accept null, use a pointer", t)
	}
	return nil
}

// unreadError returns the member "error" of data, if decoding has ignored it, and has left the struct value
// incomplete.
func unreadError(data []byte, value reflect.Value) json.RawMessage {
	if value.Kind() != reflect.Struct || isComplete(value) {
		return nil
	}
	for name, member := range nonNullMembers(data) {
		isReport := strings.EqualFold(name, "error") && !slices.Contains([]string{`""`, `false`, `0`, `{}`, `[]`}, string(member))
		if isReport && !readsMember(value.Type(), name, member) {
			return member
		}
	}
	return nil
}

// isComplete reports whether a struct has data, and no stored field of it is zero.
func isComplete(value reflect.Value) bool {
	for _, index := range jsontype.Members(value.Type()) {
		field, err := value.FieldByIndexErr(index)
		if err != nil || field.IsZero() {
			return false
		}
	}
	return !value.IsZero()
}

// isIgnored reports whether no part of value comes from data.
func isIgnored(data []byte, value reflect.Value) bool {
	if isNull(data) {
		encoded, _ := json.Marshal(value.Interface()) //nolint:errchkjson // empty if the type has no encoding
		return value.IsZero() && !isNull(encoded) && !isContainer(value.Kind())
	}
	t := jsontype.Indirect(value.Type())
	if t.Kind() != reflect.Struct || !isObject(data) {
		return false
	}
	if len(nonNullMembers(data)) > 0 {
		return !readsObject(t, data)
	}
	if jsontype.HasJSONDecoder(reflect.PointerTo(t)) {
		return false
	}
	zero, _ := json.Marshal(value.Interface()) //nolint:errchkjson // empty if the type has no encoding
	return len(nonNullMembers(zero)) > 0       // otherwise every field is optional, and the answer is complete
}

// readsObject reports whether decoding into a t reads a part of data. That is false only for an object with
// members, all of which a struct ignores.
func readsObject(t reflect.Type, data []byte) bool {
	members := nonNullMembers(data)
	if t.Kind() != reflect.Struct || len(members) == 0 {
		return true
	}
	for name, member := range members {
		if readsMember(t, name, member) {
			return true
		}
	}
	return false
}

// readsMember reports whether decoding into the struct t reads a member of an object.
func readsMember(t reflect.Type, name string, member json.RawMessage) bool {
	for declared, index := range jsontype.Members(t) {
		if strings.EqualFold(declared, name) {
			return readsObject(t.FieldByIndex(index).Type, member)
		}
	}
	// A decoder reads a member if some value of that member makes a difference.
	decode := func(object string) (any, error) {
		value := reflect.New(t).Interface()
		return value, json.Unmarshal([]byte(object), value)
	}
	without, err := decode("{}")
	if err != nil {
		return true // the decoder rejects an answer that lacks its members
	}
	quoted, _ := json.Marshal(name) //nolint:errchkjson // every string has an encoding
	return slices.ContainsFunc([]string{string(member), `"x"`, `1`, `true`}, func(probe string) bool {
		with, err := decode(fmt.Sprintf("{%s:%s}", quoted, probe))
		return err != nil || !reflect.DeepEqual(with, without)
	})
}

func isContainer(kind reflect.Kind) bool { return kind == reflect.Map || kind == reflect.Slice }

func isNull(data []byte) bool   { return string(bytes.TrimSpace(data)) == "null" }
func isObject(data []byte) bool { return bytes.HasPrefix(bytes.TrimSpace(data), []byte("{")) }

func nonNullMembers(object []byte) map[string]json.RawMessage {
	members, _ := DecodeJSON[map[string]json.RawMessage](object) // empty unless it is an object
	maps.DeleteFunc(members, func(_ string, member json.RawMessage) bool { return isNull(member) })
	return members
}
