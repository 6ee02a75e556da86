// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"time"
)

// scriptedModel serves streamed Chat Completions from fixed rules. It is not a language model.
type scriptedModel struct {
	// reply chooses the response to the last message.
	reply func(last scriptedMessage) scriptedReply
	// pause is called after each word.
	pause func(ctx context.Context, word string)
}

type scriptedMessage struct{ Role, Content string }

// scriptedReply is a text, followed by a tool call if tool is set.
type scriptedReply struct{ text, tool, arguments string }

var orderNumber = regexp.MustCompile(`[1-9]\d*`)

// refundScript looks up the order that the customer names, refunds it, and repeats the result.
func refundScript(last scriptedMessage) scriptedReply {
	order := orderNumber.FindString(last.Content)
	arguments := `{"order":` + order + `}`
	switch {
	case last.Role == "user" && order == "":
		return scriptedReply{text: "Which order number should I refund?"}
	case last.Role == "user":
		return scriptedReply{"Let me look up that order.", "get_order", arguments}
	case strings.Contains(last.Content, "is a rope"):
		return scriptedReply{"I am asking the manager to approve the refund.", "refund", arguments}
	}
	return scriptedReply{text: last.Content}
}

func typeSlowly(context.Context, string) { time.Sleep(100 * time.Millisecond) }

func (m scriptedModel) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var req struct{ Messages []scriptedMessage }
	if err := json.NewDecoder(r.Body).Decode(&req); err != nil || len(req.Messages) == 0 {
		http.Error(w, "the request needs messages with text content", http.StatusBadRequest)
		return
	}
	reply := m.reply(req.Messages[len(req.Messages)-1])
	w.Header().Set("Content-Type", "text/event-stream")
	ctx := r.Context()
	for word := range strings.SplitAfterSeq(reply.text, " ") {
		sendChunk(w, fmt.Sprintf(`"delta":{"role":"assistant","content":%s}`, quote(word)))
		m.pause(ctx, word)
	}
	finish := "stop"
	if reply.tool != "" {
		finish = "tool_calls"
		function := fmt.Sprintf(`{"name":%s,"arguments":%s}`, quote(reply.tool), quote(reply.arguments))
		sendChunk(w, `"delta":{"tool_calls":[{"index":0,"id":"call_1","type":"function","function":`+function+`}]}`)
	}
	sendChunk(w, `"delta":{},"finish_reason":`+quote(finish))
	_, _ = fmt.Fprint(w, "data: [DONE]\n\n")
}

// sendChunk sends one event. It ignores errors, which mean that the client has disconnected.
func sendChunk(w http.ResponseWriter, choice string) {
	_, _ = fmt.Fprintf(w, `data: {"id":"scripted","object":"chat.completion.chunk","choices":[{"index":0,%s}]}`+"\n\n", choice)
	_ = http.NewResponseController(w).Flush()
}

func quote(text string) string {
	data, _ := json.Marshal(text) //nolint:errchkjson // a string always encodes
	return string(data)
}
