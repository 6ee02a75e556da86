// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"fmt"
	"maps"
	"slices"

	"github.com/hawserdb/hawser/jepsen/known"
)

// Class is a group of violations that the list of known failures cannot distinguish.
type Class struct {
	// Check has the form invariant/check, and Facts holds single words about the violations.
	Check string   `json:"check"`
	Facts []string `json:"facts,omitempty"`
	Count int      `json:"count"`
	// Example is the index of the class's only entry in [Verdict.Violations].
	Example int `json:"example"`
}

// addClassified adds a violation that may be a known failure. It describes only the first violation of
// each class, so that frequent known failures displace no other violation.
func (v *Verdict) addClassified(check string, facts []string, format string, args ...any) {
	if i := slices.IndexFunc(v.Classes, func(c Class) bool { return c.Check == check && slices.Equal(c.Facts, facts) }); i >= 0 {
		v.Classes[i].Count++
		return
	}
	v.Classes = append(v.Classes, Class{Check: check, Facts: facts, Count: 1, Example: len(v.Violations)})
	v.Violations = append(v.Violations, fmt.Sprintf("%s %v: %s", check, facts, fmt.Sprintf(format, args...)))
}

// Excuse removes the known failures from the violations of each verdict, and counts them in
// [Verdict.Known].
func Excuse(verdicts []Verdict, list known.List) {
	for i := range verdicts {
		v := &verdicts[i]
		var left []Class
		removed := 0
		for _, c := range v.Classes {
			c.Example -= removed
			name := list.Match(c.Check, c.Facts)
			if name == "" {
				left = append(left, c)
				continue
			}
			if v.Known == nil {
				v.Known = Known{}
			}
			v.Known[name] += c.Count
			v.Violations = slices.Delete(slices.Clone(v.Violations), c.Example, c.Example+1)
			removed++
		}
		v.Classes = left
	}
}

// Known counts excused violations by the name of their known failure.
type Known map[string]int

// Add adds the excused violations of the verdicts to k.
func (k Known) Add(verdicts ...Verdict) {
	for _, v := range verdicts {
		for name, n := range v.Known {
			k[name] += n
		}
	}
}

// Lines returns one line of a report for each known failure, sorted by name.
func (k Known) Lines() (lines []string) {
	for _, name := range slices.Sorted(maps.Keys(k)) {
		lines = append(lines, fmt.Sprintf("known failure: %s (count %d)", name, k[name]))
	}
	return lines
}
