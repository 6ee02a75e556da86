// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package answer

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
)

// Send answers a question like [agent.Answer], and returns its errors. If the question is JSON and text
// is not, the answer is a JSON string of text, without its final line break.
func Send(ctx context.Context, c *client.Client, name string, number uint64, text []byte) error {
	if json.Valid(text) || !utf8.Valid(text) {
		return agent.Answer(ctx, c, name, number, text)
	}
	for m, err := range c.Agent(name).Messages(ctx) {
		if err != nil {
			return err
		}
		if m.Number < number {
			continue
		}
		if m.Number == number && json.Valid(m.Payload) {
			if text, err = quote(string(text)); err != nil {
				return err
			}
		}
		break
	}
	return agent.Answer(ctx, c, name, number, text)
}

// quote returns text as a JSON string, without its final line break.
func quote(text string) ([]byte, error) {
	var quoted bytes.Buffer
	encoder := json.NewEncoder(&quoted)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(strings.TrimSuffix(strings.TrimSuffix(text, "\n"), "\r")); err != nil {
		return nil, fmt.Errorf("answer: %w", err)
	}
	return bytes.TrimSuffix(quoted.Bytes(), []byte("\n")), nil
}
