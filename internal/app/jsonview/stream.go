// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package jsonview

import (
	"bytes"
	"encoding/json"
	"strconv"
	"strings"

	"github.com/hawserdb/hawser"
)

// AppendStreamEvent appends an event of an output stream to dst, as a JSON object without line
// breaks. It copies the event's value unchanged. If withID is set, the object includes the position.
func AppendStreamEvent(dst []byte, e *hawser.StreamEvent, withID bool) []byte {
	start := len(dst)
	dst = append(append(append(dst, `{"type":"`...), e.Type.String()...), '"')
	if withID {
		dst = append(e.Position.AppendTo(append(dst, `,"id":"`...)), '"')
	}
	if e.Step != "" {
		dst = appendString(append(dst, `,"step":`...), e.Step)
	}
	if e.Value != nil {
		dst = append(append(dst, `,"value":`...), e.Value...)
	}
	if e.Version != 0 {
		dst = strconv.AppendUint(append(dst, `,"version":`...), e.Version, 10)
	}
	if e.Reason != "" {
		dst = appendString(append(dst, `,"reason":`...), e.Reason)
	}
	return escapeLineBreaks(append(dst, '}'), start)
}

// unicodeLineBreaks escapes the line breaks that JSON allows in strings. Some HTTP clients, such as
// Python's httpx, split lines at them.
var unicodeLineBreaks = strings.NewReplacer("\u0085", `\u0085`, "\u2028", `\u2028`, "\u2029", `\u2029`)

// escapeLineBreaks applies unicodeLineBreaks to the JSON text in dst[start:].
func escapeLineBreaks(dst []byte, start int) []byte {
	text := dst[start:] // bytes.ContainsAny is many times slower for characters outside of ASCII
	if !bytes.Contains(text, []byte("\u0085")) && !bytes.Contains(text, []byte("\u2028")) && !bytes.Contains(text, []byte("\u2029")) {
		return dst
	}
	return append(dst[:start], unicodeLineBreaks.Replace(string(text))...)
}

// appendString appends s as a JSON string. It allocates only if s needs escapes.
func appendString(dst []byte, s string) []byte {
	for i := range len(s) {
		if c := s[i]; c < ' ' || c > '~' || c == '"' || c == '\\' {
			quoted, _ := json.Marshal(s) //nolint:errchkjson // a string always has a JSON form
			return append(dst, quoted...)
		}
	}
	return append(append(append(dst, '"'), s...), '"')
}
