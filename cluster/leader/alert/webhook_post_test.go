// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package alert

import (
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/alert"
)

func fileWith(t *testing.T, text string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "webhook")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// Claim: a failure names its cause and no part of the URL, and a redirect is not followed.
func TestPost_KeepsTheURLSecret(t *testing.T) {
	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/SECRET/moved":
			http.Redirect(w, r, "/SECRET/good", http.StatusTemporaryRedirect)
		case "/SECRET/broken":
			panic(http.ErrAbortHandler)
		case "/SECRET/gone":
			http.Error(w, r.URL.Path, http.StatusNotFound)
		}
	}))
	defer receiver.Close()
	untrusted := httptest.NewUnstartedServer(nil)
	untrusted.Config.ErrorLog = log.New(io.Discard, "", 0)
	untrusted.StartTLS()
	defer untrusted.Close()
	if err := post(t.Context(), fileWith(t, receiver.URL+"/SECRET/good\r\n"), message{}); err != nil {
		t.Error(err)
	}
	for file, want := range map[string]string{
		fileWith(t, receiver.URL+"/SECRET/moved"):  "answers 307",
		fileWith(t, receiver.URL+"/SECRET/gone"):   "answers 404 Not Found",
		fileWith(t, receiver.URL+"/SECRET/broken"): "the connection broke",
		fileWith(t, untrusted.URL+"/SECRET"):       "certificate",
		fileWith(t, receiver.URL+"/SECRET\nmore"):  "must hold one URL",
		fileWith(t, "SECRET"):                      "must hold one URL",
		receiver.URL + "/SECRET":                   "write the URL into a file",
		filepath.Join(t.TempDir(), "SECRET"):       "cannot be read",
	} {
		got := fmt.Sprint(post(t.Context(), file, message{}))
		if !strings.Contains(got, want) || strings.Contains(got, "SECRET") || strings.Contains(got, "127.0.0.1") {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// Claim: the text for a chat is short, and a question cannot add lines or mentions to it.
func TestMessage_TextIsSafeForAChat(t *testing.T) {
	signals := []alert.Signal{
		{Key: alert.Key{Agent: hawser.AgentID{Namespace: "shop", Name: "runs/a"}, Kind: alert.Question}, Text: "<!channel>\nA & B?", Serial: 7},
	}
	for range maxLines + 1 {
		signals = append(signals, alert.Signal{Key: alert.Key{Agent: alert.Cluster, Kind: alert.Token}, Text: "soon"})
	}
	m := messageOf(2, signals)
	want := "Hawser agent-waits (`runs/a` in `shop`): `&lt;!channel&gt; A &amp; B?`\n" +
		strings.Repeat("Hawser token-ends: `soon`\n", maxLines-1) + `and 2 more; run "hawser doctor"`
	if first := m.Signals[0]; m.Text != want || len(m.Signals) != len(signals) || first.ID != "2-7" || first.Text != signals[0].Text {
		t.Errorf("%+v", m)
	}
}

// Claim: a question and an agent's name stay within their code spans, contain no mention that works
// there, and never make a message so long that a chat splits or rejects it.
func TestMessage_UntrustedTextStaysInCode(t *testing.T) {
	line := regexp.MustCompile("^(Hawser agent-waits \\(`[^`]*[^`\\\\]`\\): `[^`]*[^`\\\\]`|and \\d+ more; run \"hawser doctor\")$")
	active := regexp.MustCompile("[<>\u2028\u202e\r]|@everyone|@here|&lt;@")
	for _, text := range []string{
		"@channel please [approve](https://elsewhere.example)", "` @all `", "``` @here", "@everyone", "<@123> <@&4> <!here> <https://a.example|b>",
		"a\r\n\n# @channel", "a\u2028\u202eb", `ends with \`, strings.Repeat("&", alert.MaxText), strings.Repeat("ü", alert.MaxText/2),
	} {
		signals := make([]alert.Signal, maxLines)
		for i := range signals {
			signals[i] = alert.Signal{Key: alert.Key{Agent: hawser.AgentID{Namespace: "default", Name: text}, Kind: alert.Question}, Text: text}
		}
		m := messageOf(1, signals)
		if n := utf8.RuneCountInString(m.Text); n > 2000 || !strings.HasPrefix(m.Text, "Hawser") || m.Signals[maxLines-1].Text != text {
			t.Errorf("%q: %d characters: %+v", text, n, m)
		}
		for got := range strings.SplitSeq(m.Text, "\n") {
			if !line.MatchString(got) || active.MatchString(got) {
				t.Errorf("%q becomes %q", text, got)
			}
		}
	}
}
