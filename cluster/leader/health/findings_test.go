// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package health

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
)

// story builds a History, oldest entries first.
type story struct{ h History }

func newStory() *story { return &story{History{Now: time.Unix(1_700_000_000, 0), Owned: true}} }

// saves adds n versions at intervals of pause. size and state determine each version; by default,
// each is a distinct state of 1 kB.
func (s *story) saves(n int, pause time.Duration, size func(i int) int64, state func(i int) byte) *story {
	for i := range n {
		s.h.Now = s.h.Now.Add(pause)
		v := hawser.Version{Number: uint64(len(s.h.Versions) + 1), CreatedAt: s.h.Now, Size: 1000, State: hawser.VersionLive}
		v.SHA256 = hawser.Hash{byte(v.Number), byte(v.Number >> 8), 1}
		if size != nil {
			v.Size = size(i)
		}
		if state != nil {
			v.SHA256 = hawser.Hash{state(i)}
		}
		s.h.Versions = append([]hawser.Version{v}, s.h.Versions...)
	}
	return s
}

// effects adds n effects to the agent's history. The function effect builds each of them.
func (s *story) effects(n int, effect func(i int) hawser.Effect) *story {
	for i := range n {
		e := effect(i)
		e.ID, e.BegunAt = fmt.Sprint(len(s.h.Effects)), s.h.Now.Add(time.Duration(i)*time.Second)
		s.h.Effects = append(s.h.Effects, e)
	}
	return s
}

func (s *story) later(d time.Duration) *story {
	s.h.Now = s.h.Now.Add(d)
	return s
}

func (s *story) then(change func(*History)) *story {
	change(&s.h)
	return s
}

func done(i int) hawser.Effect {
	return hawser.Effect{State: hawser.EffectDone, Description: fmt.Sprintf("call %d", i)}
}

// failedOnce returns a generator of effects in which every nth effect has failed.
func failedOnce(n int) func(int) hawser.Effect {
	return func(i int) hawser.Effect {
		e := done(i)
		if i%n == n-1 {
			e.State, e.Reason = hawser.EffectFailed, "no answer"
		}
		return e
	}
}

// Claim: each detector finds its anomaly, and finds nothing in a history just below its threshold.
func TestFindings(t *testing.T) {
	second := time.Second
	for name, c := range map[string]struct {
		story *story
		want  string // the detector's name, a colon, and a prefix of the expected text
	}{
		"new":                    {newStory(), ""},
		"regular":                {newStory().saves(100, second, nil, nil), ""},
		"silent":                 {newStory().saves(50, 10*second, nil, nil).later(2 * time.Minute), "cadence: no save for 2m0s; the agent used to save every 10s"},
		"silent, and nobody's":   {newStory().saves(50, 10*second, nil, nil).later(2 * time.Minute).then(func(h *History) { h.Owned = false }), ""},
		"silent for a moment":    {newStory().saves(50, second, nil, nil).later(59 * second), ""},
		"slow by habit":          {newStory().saves(50, time.Hour, nil, nil).later(9 * time.Hour), ""},
		"too few to know":        {newStory().saves(20, second, nil, nil).later(time.Hour), ""},
		"hasty":                  {newStory().saves(30, 10*second, nil, nil).saves(11, second/2, nil, nil), "cadence: the agent saves every 500ms; it used to save every 10s"},
		"in a hurry for a while": {newStory().saves(30, 10*second, nil, nil).saves(4, second/2, nil, nil), ""},
		"always in a hurry":      {newStory().saves(30, second/2, nil, nil).saves(11, second/100, nil, nil), ""},
		"growing": {
			newStory().saves(50, second, func(i int) int64 { return 10_000 * int64(i+1) }, nil), "growth: the state has grown from 10000 bytes to 488 KiB in 50 versions",
		},
		"growing to the end": {
			newStory().saves(50, second, func(i int) int64 { return int64(i+1) << 20 }, nil), "growth: the state has grown from 1024 KiB to 50 MiB in 50 versions; in about 206 more versions it will be too large",
		},
		"small, growing":   {newStory().saves(50, second, func(i int) int64 { return 100 * int64(i+1) }, nil), ""},
		"large, not twice": {newStory().saves(50, second, func(i int) int64 { return 1<<20 + 10_000*int64(i+1) }, nil), ""},
		"up and down":      {newStory().saves(50, second, func(i int) int64 { return 1 << (14 + i%5) }, nil), ""},
		"the same state":   {newStory().saves(30, second, nil, func(int) byte { return 1 }), "loop: the last 20 versions repeat the same 1 states"},
		"to and fro":       {newStory().saves(30, second, nil, func(i int) byte { return byte(i % 3) }), "loop: the last 20 versions repeat the same 3 states"},
		"four states":      {newStory().saves(30, second, nil, func(i int) byte { return byte(i % 4) }), ""},
		"the same call": {
			newStory().effects(20, done).effects(10, func(int) hawser.Effect { return hawser.Effect{State: hawser.EffectDone, Description: "search"} }),
			`loop: the same call ("search") was made 10 times or more among the last 30 effects`,
		},
		"nine times": {newStory().effects(20, done).effects(9, func(int) hawser.Effect { return hawser.Effect{State: hawser.EffectDone, Description: "search"} }), ""},
		"with other inputs": {
			newStory().effects(30, func(i int) hawser.Effect {
				return hawser.Effect{State: hawser.EffectDone, Description: "search", Input: hawser.Hash{byte(i)}}
			}), "",
		},
		"nothing said": {newStory().effects(30, func(int) hawser.Effect { return hawser.Effect{State: hawser.EffectDone} }), ""},
		"long ago":     {newStory().effects(20, func(int) hawser.Effect { return hawser.Effect{State: hawser.EffectDone, Description: "search"} }).later(time.Hour).effects(50, done), ""},
		"half have failed": {newStory().effects(20, func(i int) hawser.Effect {
			e := done(i)
			e.State += hawser.EffectState(i % 2)
			e.Reason = "no answer"
			return e
		}), "errors: 10 of the last 20 effects have failed, most recently: no answer"},
		"more than ever have failed": {
			newStory().effects(60, done).later(time.Hour).effects(20, failedOnce(3)), "errors: 6 of the last 20 effects have failed (0 of the previous 60), most recently: no answer",
		},
		"as many as ever have failed": {newStory().effects(60, failedOnce(20)).later(time.Hour).effects(20, failedOnce(4)), ""},
		"few have failed":             {newStory().effects(20, func(i int) hawser.Effect { e := done(i); e.State += hawser.EffectState(i % 3 / 2); return e }), ""},
		"too few":                     {newStory().effects(9, func(int) hawser.Effect { return hawser.Effect{State: hawser.EffectFailed} }), ""},
		"open ones":                   {newStory().effects(30, func(i int) hawser.Effect { e := done(i); e.State = hawser.EffectOpen; return e }), ""},
		"damaged":                     {newStory().saves(10, second, nil, nil).then(func(h *History) { h.Versions[3].State = hawser.VersionBad }), "errors: 1 of the last 10 versions are damaged, most recently version 7"},
	} {
		var got []string
		for _, f := range Findings(c.story.h) {
			got = append(got, f.Detector+": "+f.What)
			if f.Since.IsZero() || f.Since.After(c.story.h.Now.Add(time.Hour)) {
				t.Errorf("%s: since %v", name, f.Since)
			}
		}
		if len(got) > 1 || (len(got) == 1) != (c.want != "") || len(got) == 1 && !strings.HasPrefix(got[0], c.want) {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
