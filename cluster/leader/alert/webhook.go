// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package alert

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hawserdb/hawser/cluster/leader"
	"github.com/hawserdb/hawser/fsm/alert"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/config"
	"github.com/hawserdb/hawser/internal/flowcontrol/retryafter"
	"github.com/hawserdb/hawser/internal/storage/disk"
)

const (
	// maxSignals is the max number of signals in one request to the webhook.
	maxSignals = 100
	// The pause between two requests starts at one second, which is Slack's rate limit. It doubles
	// after each failure, up to a minute.
	minPause, maxPause = time.Second, time.Minute
	// maxRetryAfter limits the delay that a receiver can request. The limit is needed because the
	// delay still applies after an operator has corrected the URL.
	maxRetryAfter = 10 * time.Minute
)

// Sender posts signals. Set File before its first use.
type Sender struct {
	// File is the path of the file that holds the URL. It is read for each request. If File is
	// empty, the Sender does nothing.
	File string

	failure atomic.Value // holds the string that Failure returns
}

// Failure returns the error text of the last request. It returns "" if that request succeeded or no
// signal is pending.
func (s *Sender) Failure() string {
	text, _ := s.failure.Load().(string)
	return text
}

// Run is the [leader.Job] that posts signals.
func (s *Sender) Run(ctx context.Context, t leader.Term) {
	defer s.failure.Store("")
	var retryAfter time.Duration
	for pause := minPause; s.File != "" && async.Sleep(ctx, max(pause, retryAfter)); {
		err := s.send(ctx, t)
		retryAfter = 0
		if rejected, ok := errors.AsType[*statusError](err); ok {
			retryAfter = min(rejected.retryAfter, maxRetryAfter)
		}
		if err == nil || ctx.Err() != nil {
			pause = minPause
			s.failure.Store("")
			continue
		}
		if err.Error() != s.Failure() {
			t.Logger.WarnContext(ctx, "failed to post signals to the webhook; retrying", "error", err)
		}
		pause = min(2*pause, maxPause)
		s.failure.Store(err.Error())
	}
}

// send posts the next signals, if there are any, and marks them as sent.
func (s *Sender) send(ctx context.Context, t leader.Term) error {
	m, signals, err := unsent(t)
	if err != nil || len(signals) == 0 {
		return err
	}
	if err := post(ctx, s.File, m); err != nil {
		return err
	}
	set := &alert.Set{}
	for _, one := range signals {
		set.Sent = append(set.Sent, one.Key)
	}
	for { // retry only the write, so that the receiver does not get the signals again
		if _, err := t.Submit(ctx, set); err == nil || !async.Sleep(ctx, minPause) {
			return err
		}
	}
}

// unsent returns the next signals, and the message that announces them.
func unsent(t leader.Term) (m message, signals []alert.Signal, err error) {
	v, err := t.View()
	if err != nil {
		return m, nil, err
	}
	counts, err := alert.Count(v.Tx())
	if err == nil && counts.Unsent > 0 && !v.State.Importing {
		signals, err = alert.Unsent(v.Tx(), maxSignals)
	}
	m = messageOf(v.State.Generation, signals)
	m.Cluster = hex.EncodeToString(v.State.Cluster[:])
	return m, signals, errors.Join(err, v.Close())
}

// postTimeout bounds one request.
const postTimeout = 10 * time.Second

// CheckWebhook returns an error unless a file holds the URL of a webhook. It accepts "" for no webhook.
func CheckWebhook(file string) error {
	if file == "" {
		return nil
	}
	_, err := readURL(file)
	return err
}

func readURL(file string) (string, error) {
	if strings.Contains(file, ":/") && strings.HasPrefix(strings.ToLower(file), "http") {
		return "", errors.New("--webhook-file must be a file path, not a URL; write the URL to a file and pass its path")
	}
	text, err := disk.ReadFile(disk.OS, file)
	if cause, ok := errors.AsType[*fs.PathError](err); ok {
		err = cause.Err // omit the path from the error, because it may be a mistyped secret URL
	}
	if err != nil {
		return "", fmt.Errorf("cannot read --webhook-file: %w", err)
	}
	if text, err = config.Decode(text); err != nil {
		return "", fmt.Errorf("--webhook-file %s %w", file, err)
	}
	address := config.Clean(string(text))
	if u, err := url.Parse(address); err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" {
		return "", fmt.Errorf("--webhook-file %s: the file must contain one URL that begins with https:// or http://", file)
	}
	return address, nil
}

// statusError is a response that rejects a request.
type statusError struct {
	status int
	// retryAfter is the wait that the receiver asks for, or 0.
	retryAfter time.Duration
}

func (e *statusError) Error() string {
	return fmt.Sprintf("the receiver answers %d %s", e.status, http.StatusText(e.status))
}

// post sends a message to the URL that the file holds now.
func post(ctx context.Context, file string, m message) error {
	address, err := readURL(file)
	if err != nil {
		return err
	}
	body, err := json.Marshal(m)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, postTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, address, bytes.NewReader(body))
	if err != nil {
		return withoutURL(err)
	}
	req.Header.Set("Content-Type", "application/json")
	req.Close = true // do not keep the connection, which could outlive the node
	client := *http.DefaultClient
	client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	resp, err := client.Do(req)
	if err != nil {
		return withoutURL(err)
	}
	_ = resp.Body.Close() // do not read the body, because it may contain the secret URL
	if resp.StatusCode/100 != 2 {
		wait, _ := retryafter.Parse(resp.Header, time.Now())
		return &statusError{status: resp.StatusCode, retryAfter: wait}
	}
	return nil
}

// withoutURL returns the cause of a failed request. The errors of net/http quote the URL or its host.
func withoutURL(err error) error {
	if _, ok := errors.AsType[*net.DNSError](err); ok {
		return errors.New("the host of the URL was not found in the DNS")
	}
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return errors.New("the receiver's certificate has ended, is for another host, or is from an unknown authority")
	}
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return fmt.Errorf("the receiver cannot be reached: %w", errno)
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("the receiver does not answer within %v", postTimeout)
	}
	return errors.New("the connection broke, or the receiver does not speak the protocol of the URL")
}
