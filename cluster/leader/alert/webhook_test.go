// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package alert

import (
	"context"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/leader"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/alert"
	"github.com/hawserdb/hawser/internal/async"
)

// counter is an in-memory receiver that accepts and counts every request.
type counter struct{ atomic.Int64 }

func (c *counter) RoundTrip(r *http.Request) (*http.Response, error) {
	c.Add(1)
	return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, r.Body.Close()
}

// machineWithSignal returns a state machine with one unsent signal, and a function that applies a command.
func machineWithSignal(t *testing.T) (*fsm.Machine, func(fsm.Command) error) {
	t.Helper()
	m, err := fsm.Open("state", fsm.Options{FS: vfs.NewMem()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = m.Close() })
	apply := func(c fsm.Command) error {
		index, _ := m.Applied()
		batch := fsm.AppendBatch(nil, fsm.BatchID{}, 1, [][]byte{fsm.AppendCommand(nil, c)})
		_, err := m.Apply([]fsm.Entry{{Index: index + 1, Term: 1, Kind: fsm.EntryCommand, Data: batch}})
		return err
	}
	for _, c := range []fsm.Command{
		&fsm.LeaderStart{Term: 1, Node: "n1", ClusterID: [16]byte{1}, Generation: 1},
		&fsm.RaiseLevel{Level: fsm.MaxLevel},
		&alert.Set{Begin: []alert.Signal{{Agent: alert.Cluster, Kind: alert.Token}}},
	} {
		if err := apply(c); err != nil {
			t.Fatal(err)
		}
	}
	return m, apply
}

// Claim: while the cluster refuses writes, the sender posts a signal only once, and does not report
// the failure as the receiver's.
func TestSender_PostsOnceWhileWritesAreRefused(t *testing.T) {
	var posts counter
	http.DefaultClient.Transport = &posts
	defer func() { http.DefaultClient.Transport = nil }()
	s := &Sender{File: fileWith(t, "http://receiver.invalid")}
	synctest.Test(t, func(t *testing.T) {
		m, apply := machineWithSignal(t)
		refusedUntil := time.Now().Add(2 * time.Minute)
		term := leader.Term{View: m.View, Logger: slog.New(slog.DiscardHandler), Submit: func(_ context.Context, c fsm.Command) (fsm.Result, error) {
			if time.Now().Before(refusedUntil) {
				return fsm.Result{}, hawser.ErrUnavailable
			}
			return fsm.Result{}, apply(c)
		}}
		var job async.Group
		job.Go(func(ctx context.Context) { s.Run(ctx, term) })
		defer job.Close()
		time.Sleep(time.Minute)
		if failure := s.Failure(); failure != "" {
			t.Errorf("the receiver is blamed: %s", failure)
		}
		time.Sleep(3 * time.Minute)
		if _, left, err := unsent(term); err != nil || len(left) > 0 || posts.Load() != 1 {
			t.Errorf("%d requests, %d signals are not marked as sent, error %v", posts.Load(), len(left), err)
		}
	})
}

// limiter is a webhook receiver that rejects the first two requests as rate-limited. The first
// rejection carries the header given by name and value.
type limiter struct {
	name, value string
	requests    chan time.Time
}

func (l *limiter) RoundTrip(r *http.Request) (*http.Response, error) {
	resp := &http.Response{StatusCode: http.StatusTooManyRequests, Header: http.Header{}, Body: http.NoBody}
	switch l.requests <- time.Now(); len(l.requests) {
	case 1:
		resp.Header.Set(l.name, l.value)
	case 3:
		resp.StatusCode = http.StatusOK
	}
	return resp, r.Body.Close()
}

// Claim: the sender waits for the time in the receiver's Retry-After header, within the sender's
// own bounds. The header affects only the next request.
func TestSender_HonorsRetryAfter(t *testing.T) {
	defer func() { http.DefaultClient.Transport = nil }()
	for _, tc := range []struct {
		name, value string
		want        time.Duration
	}{
		{"Retry-After", "30", 30 * time.Second},
		{"Retry-After", "Sat, 01 Jan 2000 00:02:01 GMT", 2 * time.Minute}, // virtual time starts at midnight
		{"retry-after-ms", "7500", 7500 * time.Millisecond},
		{"Retry-After", "86400", maxRetryAfter},
		{"Retry-After", "0", 2 * minPause},
		{"Retry-After", "soon", 2 * minPause},
	} {
		s := &Sender{File: fileWith(t, "http://receiver.invalid")}
		synctest.Test(t, func(t *testing.T) {
			receiver := &limiter{tc.name, tc.value, make(chan time.Time, 10)}
			http.DefaultClient.Transport = receiver
			m, apply := machineWithSignal(t)
			term := leader.Term{View: m.View, Logger: slog.New(slog.DiscardHandler), Submit: func(_ context.Context, c fsm.Command) (fsm.Result, error) {
				return fsm.Result{}, apply(c)
			}}
			var job async.Group
			job.Go(func(ctx context.Context) { s.Run(ctx, term) })
			defer job.Close()
			time.Sleep(maxRetryAfter + time.Minute)
			if n := len(receiver.requests); n != 3 {
				t.Fatalf("%s: %s: %d requests", tc.name, tc.value, n)
			}
			first, second, third := <-receiver.requests, <-receiver.requests, <-receiver.requests
			if second.Sub(first) != tc.want || third.Sub(second) != 4*minPause {
				t.Errorf("%s: %s: waited %v and %v, want %v and %v", tc.name, tc.value, second.Sub(first), third.Sub(second), tc.want, 4*minPause)
			}
		})
	}
}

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
		fileWith(t, receiver.URL+"/SECRET\nmore"):  "must contain one URL",
		fileWith(t, "SECRET"):                      "must contain one URL",
		receiver.URL + "/SECRET":                   "write the URL to a file",
		filepath.Join(t.TempDir(), "SECRET"):       "cannot read --webhook-file",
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
		{Agent: hawser.AgentID{Namespace: "shop", Name: "runs/a"}, Kind: alert.Question, Text: "<!channel>\nA & B?", Serial: 7},
	}
	for range maxLines + 1 {
		signals = append(signals, alert.Signal{Agent: alert.Cluster, Kind: alert.Token, Text: "soon"})
	}
	m := messageOf(2, signals)
	want := "Hawser agent-waits (`runs/a` in `shop`): `&lt;!channel&gt; A &amp; B?`\n" +
		strings.Repeat("Hawser token-ends: `soon`\n", maxLines-1) + `and 2 more; run "hawser doctor"`
	if first := m.Signals[0]; m.Text != want || len(m.Signals) != len(signals) || first.ID != "2-7" || first.Text != signals[0].Text {
		t.Errorf("%+v", m)
	}
}

// Claim: in a webhook's chat message, an agent's name and the question that the agent asks cannot
// escape from their Markdown code spans or mention a user.
// These untrusted texts never make a message so long that a chat service splits or rejects it.
func TestMessage_UntrustedTextStaysInCode(t *testing.T) {
	line := regexp.MustCompile("^(Hawser agent-waits \\(`[^`]*[^`\\\\]`\\): `[^`]*[^`\\\\]`|and \\d+ more; run \"hawser doctor\")$")
	active := regexp.MustCompile("[<>\u2028\u202e\r]|@everyone|@here|&lt;@")
	for _, text := range []string{
		"@channel please [approve](https://elsewhere.example)", "` @all `", "``` @here", "@everyone", "<@123> <@&4> <!here> <https://a.example|b>",
		"a\r\n\n# @channel", "a\u2028\u202eb", `ends with \`, strings.Repeat("&", alert.MaxText), strings.Repeat("ü", alert.MaxText/2),
	} {
		signals := make([]alert.Signal, maxLines)
		for i := range signals {
			signals[i] = alert.Signal{Agent: hawser.AgentID{Namespace: "default", Name: text}, Kind: alert.Question, Text: text}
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
