// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"fmt"
	"net/url"
	"strings"

	"github.com/hawserdb/hawser/client"
)

// tagging holds the headers that replace an agent's tags. The request types of saves embed it.
type tagging struct {
	Tags      agentTags `header:"Hawser-Tag" doc:"a percent-encoded tag; repeatable. The tags replace the agent's tags and order, which a save otherwise keeps"`
	Order     *uint64   `header:"Hawser-Order" doc:"with Hawser-Tag: sorts the agent in lists by tag, from 1 to 2^53-1; default: its creation time in Unix microseconds"`
	ClearTags bool      `header:"Hawser-Clear-Tags" doc:"if true, remove the agent's previous tags even without Hawser-Tag"`
}

// withTags appends the options for the tags and the order to options.
func (t tagging) withTags(options []client.SaveOption) []client.SaveOption {
	if t.Tags != nil || t.ClearTags {
		options = append(options, client.Tags(t.Tags...))
	}
	if t.Order != nil {
		options = append(options, client.Order(*t.Order))
	}
	return options
}

// agentTags is a list of percent-encoded tags in a header.
type agentTags []string

// UnmarshalText implements encoding.TextUnmarshaler by adding one tag.
func (t *agentTags) UnmarshalText(text []byte) error {
	tag, err := url.PathUnescape(string(text))
	if err != nil {
		return fmt.Errorf("%.80q is not percent-encoded", text)
	}
	*t = append(*t, tag)
	return nil
}

func (t agentTags) String() string {
	list := make([]string, len(t))
	for i, tag := range t {
		list[i] = escape(tag)
	}
	return strings.Join(list, ", ")
}

// wantedTags is a list of literal tags to search for.
type wantedTags []string

// UnmarshalText implements encoding.TextUnmarshaler by adding one tag.
func (t *wantedTags) UnmarshalText(text []byte) error {
	*t = append(*t, string(text))
	return nil
}
