// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package roundtrip

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

const large = 1<<53 + 1

type (
	counter struct{ Name, count string }
	left    struct{ ID int64 }
	right   struct{ ID int64 }
	twins   struct {
		left
		right
	}
	shadowed struct {
		left
		ID int64
	}
	indirect struct{ *left }
	stamped  struct {
		time.Time
		Note string
	}
	chain struct {
		Next  *chain
		Items []counter
	}
)

// sealed has methods with pointer receivers.
type sealed struct{ n int }

func (s *sealed) MarshalJSON() ([]byte, error) { return json.Marshal(map[string]int{"n": s.n}) }

func (s *sealed) UnmarshalJSON(data []byte) error {
	return json.Unmarshal(data, &struct{ N *int }{&s.n})
}

// oneWay has no decoder.
type oneWay struct {
	n    int
	hook func()
}

func (o oneWay) MarshalJSON() ([]byte, error) { return json.Marshal(map[string]int{"n": o.n}) }

// signed encodes a member that it does not decode, like the request types of openai-go.
type signed struct{ Text, signature string }

func (s signed) MarshalJSON() ([]byte, error) {
	return json.Marshal(map[string]string{"Text": s.Text, "signature": s.signature})
}

func (s *signed) UnmarshalJSON(data []byte) error {
	type plain signed
	return json.Unmarshal(data, (*plain)(s))
}

// forgetful has an encoder that omits a field.
type forgetful struct{ Kept, Forgotten int }

func (f forgetful) MarshalJSON() ([]byte, error) { return json.Marshal(struct{ Kept int }{f.Kept}) }

// forwarding has methods that leave the work to encoding/json, and listing has only such an encoder.
type (
	forwarding struct{ Items map[string]*counter }
	listing    []counter
)

func (f forwarding) MarshalJSON() ([]byte, error)     { return json.Marshal(f.Items) }
func (f *forwarding) UnmarshalJSON(data []byte) error { return json.Unmarshal(data, &f.Items) }
func (l listing) MarshalJSON() ([]byte, error)        { return json.Marshal([]counter(l)) }

// managing stores the unexported field of its part, and restores a cycle.
type managing struct {
	Part counter
	Self *managing
}

func (m managing) MarshalJSON() ([]byte, error) { return json.Marshal(m.Part.count) }

func (m *managing) UnmarshalJSON(data []byte) error {
	m.Self = m
	return json.Unmarshal(data, &m.Part.count)
}

// variant decodes both of its fields into the first.
type variant struct{ A, B *int }

func (v variant) MarshalJSON() ([]byte, error)     { return json.Marshal(cmp.Or(v.A, v.B)) }
func (v *variant) UnmarshalJSON(data []byte) error { return json.Unmarshal(data, &v.A) }

// defaulted has only a decoder, which replaces a zero value, and derives a field.
type defaulted struct{ Limit, twice int }

func (d *defaulted) UnmarshalJSON(data []byte) error {
	type plain defaulted
	err := json.Unmarshal(data, (*plain)(d))
	d.Limit = cmp.Or(d.Limit, 5)
	d.twice = 2 * d.Limit
	return err
}

// secret masks itself, and euros changes its unit. Neither has a decoder.
type (
	secret string
	euros  int
)

func (secret) MarshalText() ([]byte, error)  { return []byte("[redacted]"), nil }
func (e euros) MarshalJSON() ([]byte, error) { return json.Marshal(int(e) / 100) }

// upper changes its spelling, and short is cut.
type (
	upper string
	short string
)

func (u *upper) UnmarshalText(text []byte) error {
	*u = upper(strings.ToUpper(strings.TrimSpace(string(text))))
	return nil
}

func (s *short) UnmarshalText(text []byte) error {
	*s = short(text[:min(len(text), 3)])
	return nil
}

// color has no text for its zero value, and name has no decoder.
type (
	color int
	name  int
)

func (c color) MarshalText() ([]byte, error) { return []byte(strings.Repeat("r", int(c))), nil }
func (n name) MarshalText() ([]byte, error)  { return fmt.Append(nil, "n", int(n)), nil }

func (c *color) UnmarshalText(text []byte) error {
	if len(text) == 0 {
		return fmt.Errorf("no color: %q", text)
	}
	*c = color(len(text))
	return nil
}

// sorted sorts its items, and removes the repeated ones. recent keeps only two.
type (
	entry  struct{ Rank, Extra int }
	sorted []entry
	recent []int
)

func (s *sorted) UnmarshalJSON(data []byte) error {
	err := json.Unmarshal(data, (*[]entry)(s))
	slices.SortFunc(*s, func(a, b entry) int { return a.Rank - b.Rank })
	*s = slices.Compact(*s)
	return err
}

func (r *recent) UnmarshalJSON(data []byte) error {
	err := json.Unmarshal(data, (*[]int)(r))
	*r = (*r)[max(len(*r)-2, 0):]
	return err
}

// numberSet is encoded as a list in random order.
type numberSet map[int]bool

func (s numberSet) MarshalJSON() ([]byte, error) { return json.Marshal(slices.Collect(maps.Keys(s))) }

func (s *numberSet) UnmarshalJSON(data []byte) error {
	var numbers []int
	err := json.Unmarshal(data, &numbers)
	*s = numberSet{}
	for _, n := range numbers {
		(*s)[n] = true
	}
	return err
}

// rounding decodes its interface with encoding/json.
type rounding struct{ Value any }

func (r *rounding) UnmarshalJSON(data []byte) error {
	type plain rounding
	return json.Unmarshal(data, (*plain)(r))
}

// numbered writes another number each time.
type numbered struct{ Text string }

var encodings atomic.Int64

func (n numbered) MarshalJSON() ([]byte, error) {
	return json.Marshal(map[string]any{"Text": n.Text, "number": encodings.Add(1)})
}

// day encodes less than it holds, on purpose.
type day struct{ time.Time }

func (d day) MarshalJSON() ([]byte, error) { return json.Marshal(d.Truncate(24 * time.Hour)) }

type panicking struct{ N int }

func (*panicking) UnmarshalJSON([]byte) error { panic("cannot decode") }
