// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package roundtrip

import (
	"encoding/json"
	"math"
	"reflect"
	"strconv"
	"strings"
	"unicode"
)

// floatTolerance is the relative change of a fraction that counts as a change of form. It covers a float32.
const floatTolerance = 1e-7

func isScalar(kind reflect.Kind) bool {
	return kind == reflect.String || (reflect.Bool <= kind && kind <= reflect.Complex128)
}

// losesScalar reports whether restored lacks the data of saved, which has no parts.
func (c comparer) losesScalar(saved, restored reflect.Value) bool {
	switch {
	case isBlank(saved):
		return false
	case !isScalar(saved.Kind()):
		return restored.IsZero()
	case saved.Equal(restored):
		return false
	case saved.Type() == reflect.TypeFor[json.Number]():
		return isBlank(restored) || (!c.ignoresNumbers && !isSameNumber(saved.String(), restored.String()))
	case saved.Kind() == reflect.String:
		return c.losesText(saved.String(), restored.String())
	case saved.CanFloat():
		return !isClose(saved.Float(), restored.Float())
	}
	return true
}

// losesText reports whether a string was emptied, masked or cut. A method may change its spelling.
func (c comparer) losesText(saved, restored string) bool {
	if restored == "" {
		return strings.TrimSpace(saved) != ""
	}
	before, after := essenceOf(saved), essenceOf(restored)
	if c.isStrict {
		return before != after
	}
	return before != after && strings.HasPrefix(before, after)
}

// essenceOf returns the letters and digits of a text in lower case, without the final zeros of a fraction.
func essenceOf(text string) string {
	if strings.Contains(text, ".") {
		text = strings.TrimRight(text, "0")
	}
	return strings.Map(func(r rune) rune {
		if unicode.IsLetter(r) || unicode.IsDigit(r) {
			return unicode.ToLower(r)
		}
		return -1
	}, text)
}

func isZeroNumber(number string) bool { return strings.Trim(number, "-0.") == "" }

// isSameNumber compares integers exactly, and other numbers as float64 values, so that 1.0 equals 1.
func isSameNumber(a, b string) bool {
	if !strings.ContainsAny(a+b, ".eE") {
		return a == b
	}
	x, _ := strconv.ParseFloat(a, 64) // infinite if out of range
	y, _ := strconv.ParseFloat(b, 64)
	return isClose(x, y)
}

func isClose(a, b float64) bool {
	return a == b || (math.IsNaN(a) && math.IsNaN(b)) || math.Abs(a-b) <= floatTolerance*math.Abs(a)
}
