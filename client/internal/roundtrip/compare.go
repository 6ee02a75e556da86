// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package roundtrip

import (
	"bytes"
	"encoding/json"
	"reflect"
	"time"
	"unsafe"

	"github.com/hawserdb/hawser/client/internal/jsontype"
)

// maxDepth limits the nesting that is compared. A type's own methods may restore a cycle.
const maxDepth = 200

// comparer finds the data of a saved value that its decoded copy lacks. It accepts the changes of form
// that decoders make: another order, another spelling, and a default in place of a zero value.
type comparer struct {
	isPayload, isOtherCodec bool
	// isStrict is set where no method can have changed the spelling of a string on purpose.
	isStrict bool
	// ignoresNumbers is set for the output of an encoder that writes another number each time, such as the time.
	ignoresNumbers bool
	depth          int
	// followed holds the pairs of pointers that have been compared without a loss, or are being compared.
	followed map[pointers]bool
}

// pointers identifies a comparison. The type distinguishes a struct from its first field.
type pointers struct {
	kind            reflect.Type
	saved, restored unsafe.Pointer
}

// compare returns the first loss in saved, or nil. Both values have the same type.
func (c comparer) compare(saved, restored reflect.Value) *loss {
	c.depth++
	t := saved.Type()
	switch kind := t.Kind(); {
	case c.depth > maxDepth:
		return nil
	case t == reflect.TypeFor[time.Time]() && saved.CanInterface():
		return lossIf(!isZeroTime(saved) && isZeroTime(restored))
	case t == reflect.TypeFor[json.RawMessage]():
		return c.compareJSON(saved.Bytes(), append([]byte{}, restored.Bytes()...))
	case kind == reflect.Pointer:
		return c.comparePointers(saved, restored)
	case kind == reflect.Interface:
		return c.compareUntyped(saved.Elem(), restored.Elem())
	case isScalar(kind) && saved.Equal(restored):
		return nil
	case callsEncoder(saved):
		return c.compareEncoded(saved, restored, encodeInPlace(saved))
	case kind == reflect.Struct:
		return c.compareFields(saved, restored)
	case kind == reflect.Map:
		return c.compareMaps(saved, restored)
	case kind == reflect.Slice || kind == reflect.Array:
		return c.compareLists(saved, restored)
	}
	return lossIf(c.losesScalar(saved, restored))
}

func isZeroTime(v reflect.Value) bool {
	at, _ := reflect.TypeAssert[time.Time](v)
	return at.IsZero()
}

func lossIf(isLost bool) *loss {
	if isLost {
		return lose(dropped)
	}
	return nil
}

// isCleared reports whether saved has data, and restored has none. A pointer to a zero value may become nil.
func isCleared(saved, restored reflect.Value) bool {
	if saved.Kind() == reflect.Pointer {
		saved = saved.Elem()
	}
	return hasData(saved) && !hasData(restored)
}

func (c comparer) comparePointers(saved, restored reflect.Value) *loss {
	if saved.IsNil() {
		return nil
	}
	if restored.IsNil() {
		return lossIf(isCleared(saved, restored))
	}
	pair := pointers{saved.Type(), saved.UnsafePointer(), restored.UnsafePointer()}
	if c.followed[pair] {
		return nil
	}
	if c.followed == nil {
		c.followed = map[pointers]bool{}
	}
	c.followed[pair] = true
	l := c.compare(saved.Elem(), restored.Elem())
	c.followed[pair] = l == nil
	return l
}

// compareUntyped compares the contents of two interfaces. Contents of different types are compared as JSON.
func (c comparer) compareUntyped(saved, restored reflect.Value) *loss {
	switch {
	case !saved.IsValid():
		return nil
	case !restored.IsValid():
		return lossIf(!isBlank(saved))
	case saved.Type() == restored.Type():
		return c.compare(saved, restored)
	case !saved.CanInterface():
		return nil
	}
	if !c.isOtherCodec {
		if l := (walker{}).walkAny(saved.Interface()); l != nil {
			return l
		}
	}
	return c.compareJSON(encodeInPlace(saved), encodeInPlace(restored))
}

// compareJSON compares two JSON texts. A text that is nil shows no loss.
func (c comparer) compareJSON(saved, restored []byte) *loss {
	if saved == nil || restored == nil || bytes.Equal(saved, restored) {
		return nil
	}
	before, after := reflect.ValueOf(parse(saved)), reflect.ValueOf(parse(restored))
	if before.IsValid() && after.IsValid() && before.Type() != after.Type() {
		return lossIf(!isBlank(before) && isBlank(after))
	}
	return c.compareUntyped(before, after)
}

// isBlank reports whether a value has no data. It also accepts the content of an interface, and parsed JSON.
func isBlank(v reflect.Value) bool {
	if v.Kind() == reflect.Interface {
		v = v.Elem()
	}
	return !hasData(v) || (v.Type() == reflect.TypeFor[json.Number]() && isZeroNumber(v.String()))
}

// compareEncoded compares two values that encode themselves. data is the JSON of saved, which shows the losses of
// the decoder. The encoder may take a lock, so a struct with a lock is not read.
func (c comparer) compareEncoded(saved, restored reflect.Value, data []byte) *loss {
	s := shapeOf(saved.Type())
	c.isStrict = false
	if saved.Kind() == reflect.Struct && !s.hasLock {
		if l := (comparer{isStrict: !s.hasDecoder}).compareUnencoded(saved, restored); l != nil {
			return l
		}
		if l := c.compareUndecoded(saved, restored); l != nil {
			return l
		}
	}
	if l := c.compareEncodings(saved, data, encodeInPlace(restored)); l != nil {
		return l
	}
	if !c.isOtherCodec {
		if l := compareNested(saved, restored); l != nil {
			return l
		}
	}
	switch kind := saved.Kind(); {
	case kind == reflect.Struct:
		return nil
	case !isScalar(kind):
		return lossIf(isCleared(saved, restored))
	case !s.hasDecoder && kind != reflect.Float32 && kind != reflect.Float64: // an encoder may round a float
		c.isStrict = true
		return lossIf(c.losesScalar(saved, restored))
	case kind == reflect.String:
		return lossIf(c.losesScalar(saved, restored))
	}
	return lossIf(isCleared(saved, restored))
}

func (c comparer) compareEncodings(saved reflect.Value, before, after []byte) *loss {
	l := c.compareJSON(before, after)
	if l != nil && !reflect.DeepEqual(parse(before), parse(encodeInPlace(saved))) {
		c.ignoresNumbers = true
		return c.compareJSON(before, after)
	}
	return l
}

// compareUnencoded returns an exported field that a struct's encoder omits or masks. A field that is missing
// in restored, but affects the JSON, has only moved, like the variant of a union.
func (c comparer) compareUnencoded(saved, restored reflect.Value) *loss {
	t := saved.Type()
	for i := range t.NumField() {
		f, before, after := t.Field(i), saved.Field(i), restored.Field(i)
		if isExempt(t, f) || !jsontype.RoleOf(f).IsStored() || isBehavior(f.Type) {
			continue
		}
		if f.Type.Kind() == reflect.String && hasData(after) && c.losesScalar(before, after) {
			return lose(dropped).in(f.Name)
		}
		if isCleared(before, after) && !affectsJSON(saved, i) {
			return lose(dropped).in(f.Name)
		}
	}
	return nil
}

// affectsJSON reports whether the JSON of the struct v changes if its field i becomes zero.
func affectsJSON(v reflect.Value, i int) bool {
	if !v.CanInterface() || !v.Field(i).CanInterface() {
		return false
	}
	clone := reflect.New(v.Type()).Elem()
	clone.Set(v)
	clone.Field(i).SetZero()
	return !bytes.Equal(encodeInPlace(clone), encodeInPlace(v))
}

// compareUndecoded returns an unexported field of a struct that has an encoder, but no decoder.
func (c comparer) compareUndecoded(saved, restored reflect.Value) *loss {
	t := saved.Type()
	if c.isOtherCodec || shapeOf(t).hasDecoder {
		return nil
	}
	for i := range t.NumField() {
		f := t.Field(i)
		isPrivate := jsontype.RoleOf(f) == jsontype.Unexported && !isExempt(t, f) && !isBehavior(f.Type)
		if isPrivate && isCleared(saved.Field(i), restored.Field(i)) {
			return lose(noMethod).in(f.Name)
		}
	}
	return nil
}

// isBehavior reports whether t holds no data that an encoder could write.
func isBehavior(t reflect.Type) bool { return t.Kind() == reflect.Func || t.Kind() == reflect.Chan }

func (c comparer) compareFields(saved, restored reflect.Value) *loss {
	t := saved.Type()
	s := shapeOf(t)
	if c.isOtherCodec && s.hasLock {
		return nil // the codec may have taken that lock, because other goroutines change the fields
	}
	c.isStrict = c.isStrict || s.isResponse // its decoder may misread the output of encoding/json
	if c.isPayload && s.isResponse {
		if l := compareOriginals(saved, restored); l != nil {
			return l
		}
	}
	for i := range t.NumField() {
		f, before, after := t.Field(i), saved.Field(i), restored.Field(i)
		var l *loss
		switch {
		case isExempt(t, f):
		case jsontype.RoleOf(f).IsStored():
			l = c.compare(before, after)
		case c.isOtherCodec && (s.hasEncoder || jsontype.IsProtobuf(t)): // the type manages these fields
		case c.losesUnexported(before, after, s):
			l = lose(unexported)
		}
		if l != nil {
			return l.in(f.Name)
		}
	}
	return nil
}

// losesUnexported compares an unexported field of a struct with the shape s, whose decoder may have set it.
func (c comparer) losesUnexported(saved, restored reflect.Value, s *shape) bool {
	if isCleared(saved, restored) {
		return true
	}
	if s.isResponse {
		return false // the field holds the JSON, which may have another form
	}
	if saved.Kind() == reflect.Slice || saved.Kind() == reflect.Map {
		return restored.Len() < saved.Len()
	}
	c.isStrict = true
	return isScalar(saved.Kind()) && c.losesScalar(saved, restored)
}
