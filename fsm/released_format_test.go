// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"fmt"
	"hash/crc32"
	"reflect"
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
)

// This file defines the format of generated-logs.json.zst. scripts/record-logs.sh copies it into a
// release's tree, so it must not depend on other test files.

// generatedLog is a log that starts from an empty machine. Name is the release's test that produced it.
type generatedLog struct {
	Name    string           `json:"name"`
	Entries []generatedEntry `json:"entries"`
}

// generatedEntry is a command entry, with the replica digest and the results that a release computed.
type generatedEntry struct {
	Index   uint64   `json:"index"`
	Term    uint64   `json:"term"`
	Data    []byte   `json:"data"`
	Digest  uint64   `json:"digest"`
	Results []string `json:"results"`
}

// unrecordedFields are the fields of a result that repeat stored data, which the digest covers, and a
// text that a release may reword.
var unrecordedFields = []string{"Chain", "Place", "Events", "Problem"}

// resultFields returns a sorted line, such as "[0].Version.Number=3", for each value in results that
// is not zero.
func resultFields(results []fsm.Result) []string {
	lines := appendFields(nil, "", reflect.ValueOf(results))
	slices.Sort(lines)
	return lines
}

func appendFields(lines []string, path string, v reflect.Value) []string {
	if v.IsZero() {
		return lines
	}
	line := func(value any) []string { return append(lines, fmt.Sprintf("%s=%v", path, value)) }
	switch value := v.Interface().(type) {
	case error: // only the code, because a release may reword the text
		return line(uint64(hawser.CodeOf(value)))
	case time.Time:
		return line(value.UnixNano())
	}
	switch kind := v.Kind(); {
	case kind == reflect.Pointer:
		return appendFields(lines, path, v.Elem())
	case kind == reflect.Struct:
		for i := range v.NumField() {
			if f := v.Type().Field(i); f.IsExported() && !slices.Contains(unrecordedFields, f.Name) {
				lines = appendFields(lines, path+"."+f.Name, v.Field(i))
			}
		}
		return lines
	case kind == reflect.Map:
		for key, value := range v.Seq2() {
			lines = appendFields(lines, fmt.Sprintf("%s[%x]", path, key.String()), value)
		}
		return lines
	case kind == reflect.Slice || kind == reflect.Array:
		if v.Len() > 0 && v.Type().Elem().Kind() == reflect.Uint8 {
			return line(crc32.ChecksumIEEE(bytesOf(v)))
		}
		for i := range v.Len() {
			lines = appendFields(lines, fmt.Sprintf("%s[%d]", path, i), v.Index(i))
		}
		return lines
	case kind == reflect.String:
		return line(fmt.Sprintf("%q", v.String()))
	case v.CanInt(): // numbers bypass their String methods
		return line(v.Int())
	case v.CanUint():
		return line(v.Uint())
	}
	return line(v.Interface())
}

// bytesOf returns the elements of a slice or array of any byte type.
func bytesOf(v reflect.Value) []byte {
	data := make([]byte, v.Len())
	for i := range data {
		data[i] = byte(v.Index(i).Uint())
	}
	return data
}
