// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package sdktest

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/anthropics/anthropic-sdk-go"
	anthropicoption "github.com/anthropics/anthropic-sdk-go/option"
	"github.com/openai/openai-go/v3"
	openaioption "github.com/openai/openai-go/v3/option"
	"google.golang.org/genai"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/hawserdb/hawser/client/call"
	"github.com/hawserdb/hawser/client/internal/transient"
)

// request describes one test case of the mock model server: the request to send, and the expected
// classification of its error.
type request struct {
	Name, API, URL            string
	Stream, HTTP2, HasHeaders bool
	Transient, NotExecuted    bool
	MinWait, MaxWait          float64
}

func startMock(t *testing.T) []request {
	t.Helper()
	mock := exec.Command("node", "../../../../tests/errors/mock.js")
	mock.Stderr = os.Stderr
	stdin, err := mock.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	stdout, err := mock.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := mock.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		stdin.Close()
		mock.Wait()
	})
	var requests []request
	if err := json.NewDecoder(stdout).Decode(&requests); err != nil {
		t.Fatal(err)
	}
	return requests
}

type eventStream interface {
	Next() bool
	Err() error
	Close() error
}

// drain reads a stream to its end and returns its error.
func drain(stream eventStream) error {
	defer stream.Close()
	for {
		if !stream.Next() {
			return stream.Err()
		}
	}
}

func withOpenAI(ctx context.Context, c *http.Client, r request) error {
	completions := openai.NewChatCompletionService(
		openaioption.WithBaseURL(r.URL), openaioption.WithMaxRetries(0), openaioption.WithHTTPClient(c))
	question := openai.ChatCompletionNewParams{Model: "m"}
	if r.Stream {
		return drain(completions.NewStreaming(ctx, question))
	}
	_, err := completions.New(ctx, question)
	return err
}

func withAnthropic(ctx context.Context, c *http.Client, r request) error {
	messages := anthropic.NewMessageService(
		anthropicoption.WithBaseURL(r.URL), anthropicoption.WithMaxRetries(0), anthropicoption.WithHTTPClient(c))
	question := anthropic.MessageNewParams{Model: "m", MaxTokens: 9}
	if r.Stream {
		return drain(messages.NewStreaming(ctx, question))
	}
	_, err := messages.New(ctx, question)
	return err
}

func withGoogle(ctx context.Context, c *http.Client, r request) error {
	client, err := genai.NewClient(ctx, &genai.ClientConfig{
		APIKey: "none", Backend: genai.BackendGeminiAPI, HTTPClient: c, HTTPOptions: genai.HTTPOptions{BaseURL: r.URL},
	})
	if err != nil {
		return err
	}
	if !r.Stream {
		_, err := client.Models.GenerateContent(ctx, "m", genai.Text("Hello"), nil)
		return err
	}
	for _, err := range client.Models.GenerateContentStream(ctx, "m", genai.Text("Hello"), nil) {
		if err != nil {
			return err
		}
	}
	return nil
}

// responseError is how a program that uses net/http reports a response.
type responseError struct{ resp *http.Response }

func (*responseError) Error() string { return "the search failed" }

func withHTTP(ctx context.Context, c *http.Client, r request) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, r.URL, http.NoBody)
	if err != nil {
		return err
	}
	resp, err := c.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return &responseError{resp}
	}
	_, err = io.ReadAll(resp.Body)
	return err
}

func TestErrors_AgreeWithTheTable(t *testing.T) {
	clients := map[string]func(context.Context, *http.Client, request) error{
		"openai": withOpenAI, "anthropic": withAnthropic, "google": withGoogle, "http": withHTTP,
	}
	requests := startMock(t)
	if len(requests) == 0 {
		t.Fatal("the mock has no cases")
	}
	for _, r := range requests {
		if r.API == "google" && r.HasHeaders { // skip cases that need response headers, because the errors of Google's SDK contain none
			continue
		}
		t.Run(r.API+"/"+r.Name, func(t *testing.T) {
			transport := &http.Transport{Protocols: new(http.Protocols)}
			transport.Protocols.SetHTTP1(!r.HTTP2)
			transport.Protocols.SetUnencryptedHTTP2(r.HTTP2)
			defer transport.CloseIdleConnections()
			err := clients[r.API](t.Context(), &http.Client{Transport: transport}, r)
			if err == nil {
				t.Fatal("no error")
			}
			t.Log(err)
			check(t, r, err)
			check(t, r, fmt.Errorf("the step failed: %w", err))
		})
	}
}

func TestErrors_GRPCRetryInfo(t *testing.T) {
	s, err := status.New(codes.ResourceExhausted, "quota").WithDetails(&errdetails.RetryInfo{RetryDelay: durationpb.New(9 * time.Second)})
	if err != nil {
		t.Fatal(err)
	}
	check(t, request{Transient: true, MinWait: 9, MaxWait: 9}, fmt.Errorf("ask: %w", s.Err()))
}

func check(t *testing.T, r request, err error) {
	t.Helper()
	if got := transient.Outage(err); got != r.Transient {
		t.Errorf("transient = %t, want %t", got, r.Transient)
	}
	if got := transient.RetryAfter(err).Seconds(); got < r.MinWait || got > r.MaxWait {
		t.Errorf("wait = %v s, want %v s", got, r.MaxWait)
	}
	want := call.ClassPermanent
	if r.NotExecuted {
		want = call.ClassTransient
	} else if r.Transient {
		want = call.ClassUnknown
	}
	policy, policyErr := call.New(call.Config{Attempts: 1})
	if policyErr != nil {
		t.Fatal(policyErr)
	}
	if got := policy.Class(err); got != want {
		t.Errorf("class = %v, want %v", got, want)
	}
	_, failed := call.Do(t.Context(), policy, "model", func(context.Context) (any, error) { return nil, err })
	if got := transient.Outage(failed); got != r.Transient {
		t.Errorf("after call.Do, transient = %t, want %t", got, r.Transient)
	}
}
