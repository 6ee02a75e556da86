// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package alert

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"strings"
	"syscall"
	"time"

	"github.com/hawserdb/hawser/internal/config"
	"github.com/hawserdb/hawser/internal/flowcontrol/retryafter"
	"github.com/hawserdb/hawser/internal/storage/disk"
)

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
		return "", errors.New("--webhook-file is a URL; write the URL into a file, and name that file")
	}
	text, err := disk.ReadFile(disk.OS, file)
	if cause, ok := errors.AsType[*fs.PathError](err); ok {
		err = cause.Err // the name may be a mistyped URL
	}
	if err != nil {
		return "", fmt.Errorf("the file of --webhook-file cannot be read: %w", err)
	}
	address := config.Clean(string(text))
	if u, err := url.Parse(address); err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" {
		return "", fmt.Errorf("--webhook-file %s: the file must hold one URL that begins with https:// or http://", file)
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
	req.Close = true // no idle connection outlives the node
	client := *http.DefaultClient
	client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	resp, err := client.Do(req)
	if err != nil {
		return withoutURL(err)
	}
	_ = resp.Body.Close() // the body may repeat the URL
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
