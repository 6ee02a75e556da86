// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"fmt"
	"testing"

	"github.com/hawserdb/hawser/jepsen/check"
	"github.com/hawserdb/hawser/jepsen/mutant"
	"github.com/hawserdb/hawser/jepsen/testcluster"
)

func TestSelectMutants_PartsContainEveryMutantOnce(t *testing.T) {
	counts := map[string]int{}
	for _, part := range []string{"1/4", "2/4", "3/4", "4/4"} {
		selected, err := selectMutants(part)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range selected {
			counts[m.Name]++
		}
	}
	for _, m := range mutant.All() {
		if counts[m.Name] != 1 {
			t.Errorf("%s is in %d parts, want 1", m.Name, counts[m.Name])
		}
	}
}

func TestSelectMutants_RejectsInvalidSelections(t *testing.T) {
	for _, selection := range []string{"0/4", "5/4", "1/0", "1/", "/4", "a/b", "1/4/2", "1000/1000", "save-lost,none"} {
		if _, err := selectMutants(selection); err == nil {
			t.Errorf("%q was accepted", selection)
		}
	}
}

// Claim: a planted bug counts as caught only if one of the checks that it names reports it. A
// cluster that is merely slow does not count.
func TestDetectedBy(t *testing.T) {
	found := func(name string) *Report {
		return &Report{Verdicts: []check.Verdict{{Name: "other"}, {Name: name, Violations: []string{"x"}}}}
	}
	slow := fmt.Errorf("run: %w", &testcluster.BehaviorError{What: "the cluster does not recover"})
	ended := &testcluster.ExitError{Code: 18}
	for name, tt := range map[string]struct {
		by      []string
		report  *Report
		failure error
		want    bool
	}{
		"its checker":              {[]string{"bank"}, found("bank"), nil, true},
		"another checker":          {[]string{"bank"}, found("leases"), nil, false},
		"a checker, and an end":    {[]string{mutant.Ended}, found("leases"), ended, true},
		"an end":                   {[]string{mutant.Ended}, &Report{}, ended, true},
		"an end, and no checker":   {[]string{"bank"}, &Report{}, ended, false},
		"a slow cluster":           {[]string{"bank", mutant.Ended}, &Report{}, slow, false},
		"what the cluster shows":   {[]string{"goes on"}, &Report{}, &testcluster.BehaviorError{What: "n1 goes on"}, true},
		"an error of the harness":  {[]string{"goes on"}, &Report{}, errors.New("n1 goes on"), false},
		"nothing that anyone sees": {[]string{"bank"}, &Report{}, nil, false},
	} {
		if by, _ := detectedBy(mutant.Mutant{By: tt.by}, tt.report, tt.failure); (by != "") != tt.want {
			t.Errorf("%s: found by %q", name, by)
		}
	}
}
