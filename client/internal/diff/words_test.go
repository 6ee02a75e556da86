// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package diff_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/client/internal/diff"
)

func changeOf(t *testing.T, from, to string) diff.Change {
	t.Helper()
	changes := compare(t, []byte(`"`+from+`"`), []byte(`"`+to+`"`), diff.Limits{}).Changes
	if len(changes) != 1 {
		t.Fatalf("got %d changes, want 1", len(changes))
	}
	return changes[0]
}

// Claim: each changed word of a long text is one edit, in any script and at any distance.
func TestCompare_ChangedWords(t *testing.T) {
	prose := strings.Repeat("We have checked your order once more. ", 5)
	japanese := strings.Repeat("ご注文と配送を確認しました。", 20)
	var numbered strings.Builder
	for i := range 30_000 {
		fmt.Fprintf(&numbered, "line %d\\n", i)
	}
	huge := numbered.String()
	for name, tc := range map[string]struct {
		from, to string
		want     []string
	}{
		"near the end":    {prose + "It is 100 EUR.", prose + "It is 900 EUR.", []string{"100>900"}},
		"at both ends":    {"Yes. " + prose + "Bye", "No. " + prose + "Cheers", []string{"Yes>No", "Bye>Cheers"}},
		"appended":        {prose, prose + "Thanks", []string{">Thanks"}},
		"without spaces":  {japanese + "返金は百円です。", japanese + "返金は千円です。", []string{"百>千"}},
		"stored escapes":  {prose + `\u0434\u0430`, prose + `нет`, []string{"да>нет"}},
		"one long word":   {strings.Repeat("a", 500) + "b", strings.Repeat("a", 500) + "c", []string{"b>c"}},
		"far apart":       {"a " + huge + " b " + huge + " c", "xx " + huge + " yyy " + huge + " z", []string{"a>xx", "b>yyy", "c>z"}},
		"a line break":    {prose + `a\nb`, prose + `a\\nb`, []string{`\nb>\\nb`}},
		"composed":        {prose + "café", prose + "cafe\u0301", []string{`caf\u00e9>cafe\u0301`}},
		"no-break space":  {prose + "1 000", prose + "1\u00a0000", []string{` >\u00a0`}},
		"Cyrillic letter": {prose + "pay", prose + "p\u0430y", []string{`pay>p\u0430y`}},
		"a joiner":        {prose + "a b", prose + "a \u200db", []string{`>\u200d`}},
	} {
		c := changeOf(t, tc.from, tc.to)
		var got []string
		for _, e := range c.Edits {
			got = append(got, e.Old+">"+e.New)
		}
		if !slices.Equal(got, tc.want) {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
		if c.Old == c.New || !c.Shortened {
			t.Errorf("%s: got %+v, want different, shortened values", name, c)
		}
	}
}

func TestCompare_EditsHaveContext(t *testing.T) {
	prose := strings.Repeat("We have checked your order once more. ", 5)
	c := changeOf(t, prose+"The refund is 100 EUR.", prose+"The refund is 900 EUR.")
	want := []diff.Edit{{Before: "...order once more. The refund is ", Old: "100", New: "900", After: ` EUR."`}}
	if !slices.Equal(c.Edits, want) {
		t.Errorf("got %q, want %q", c.Edits, want)
	}
	if !strings.Contains(c.New, "The refund is 900 EUR") {
		t.Errorf("the new value is %s, want the part that has changed", c.New)
	}
}

// Claim: the edits of a text are bounded, and the last one marks what it omits.
func TestCompare_EditsAreBounded(t *testing.T) {
	const line = " is the number in this line of the text. "
	c := changeOf(t, strings.Repeat("1"+line, 500), strings.Repeat("2"+line, 500))
	if len(c.Edits) != 50 {
		t.Fatalf("got %d edits, want 50", len(c.Edits))
	}
	if last := c.Edits[49].New; len(last) > 200 || !strings.Contains(last, "more bytes") {
		t.Errorf("the last edit is %q, want a short text with a mark", last)
	}
}

// Claim: long values other than strings also show where they differ.
func TestCompare_LongNumbers(t *testing.T) {
	digits := strings.Repeat("1", 200)
	c := compare(t, []byte(digits+"2"), []byte(digits+"3"), diff.Limits{}).Changes[0]
	if !strings.Contains(c.Old, "12") || !strings.Contains(c.New, "13") {
		t.Errorf("got %+v, want the last digits", c)
	}
}
