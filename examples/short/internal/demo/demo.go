// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package demo holds the helpers that the short programs share. Every real program has its own
// equivalents.
package demo

import (
	"context"
	"fmt"
	"io"
	"log"
	"net/http"

	"github.com/hawserdb/hawser/client"
)

// Check ends the program if there is an error.
func Check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// Dial returns a client of the cluster that the environment names.
func Dial() *client.Client {
	cfg, err := client.ConfigFromEnv()
	Check(err)
	c, err := client.Dial(cfg)
	Check(err)
	return c
}

// Get returns the text at a URL. It has no timeout and no retries, and its errors are ordinary ones.
func Get(ctx context.Context, url string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return "", err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return "", err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		return "", fmt.Errorf("get %s: %s", url, resp.Status)
	}
	text, err := io.ReadAll(resp.Body)
	return string(text), err
}
