// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"strings"
)

// object is a JSON object with all members that the provider sent.
type object = map[string]any

func decodeObject(data []byte) (o object, err error) {
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	err = decoder.Decode(&o)
	return o, err
}

// textOf returns a member that is a string, or "".
func textOf(o object, name string) string {
	text, _ := o[name].(string)
	return text
}

// reply is a message of the model that is fit for the history, unless isEmpty is set.
type reply struct {
	message               object
	calls                 []toolCall
	isEmpty               bool
	finishReason, refusal string
}

type toolCall struct{ id, name, arguments string }

// parseReply decodes the recorded result of a model call.
func parseReply(recorded json.RawMessage) (reply, error) {
	members, err := decodeObject(recorded)
	if err != nil {
		return reply{}, err
	}
	r := reply{message: object{}, finishReason: textOf(members, "finish_reason"), refusal: textOf(members, "refusal")}
	maps.Copy(r.message, members)
	maps.DeleteFunc(r.message, func(name string, value any) bool { return value == nil || name == "finish_reason" })
	r.message["role"] = "assistant"
	items, _ := members["tool_calls"].([]any)
	for _, item := range items {
		if call, ok := item.(object); ok {
			r.calls = append(r.calls, repairCall(call))
		}
	}
	r.isEmpty = len(r.calls) == 0 && strings.TrimSpace(textOf(members, "content")) == ""
	return r, nil
}

// repairCall returns a tool call as the model made it, and then changes call for the history. Some servers
// fail on every history that has cut arguments.
func repairCall(call object) toolCall {
	function, ok := call["function"].(object)
	if !ok {
		function = object{}
		call["function"] = function
	}
	original := toolCall{id: textOf(call, "id"), name: textOf(function, "name"), arguments: textOf(function, "arguments")}
	if _, isValid := parseArguments(original.arguments); !isValid {
		function["arguments"] = "{}"
	}
	delete(call, "index") // only a stream has it
	return original
}

func parseArguments(arguments string) (args map[string]json.RawMessage, isValid bool) {
	err := json.Unmarshal([]byte(arguments), &args)
	return args, err == nil
}

// labels lists the strings that a stream may repeat. It sends every other string in pieces.
var labels = []string{"role", "id", "type", "format"}

// merge adds a streamed delta to a message. Unlike the SDK's accumulator, it keeps unknown members.
func merge(message, delta object) {
	for name, value := range delta {
		switch value := value.(type) {
		case nil:
		case string:
			if textOf(message, name) == "" || !slices.Contains(labels, name) {
				message[name] = textOf(message, name) + value
			}
		case object:
			inner, ok := message[name].(object)
			if !ok {
				inner = object{}
				message[name] = inner
			}
			merge(inner, value)
		case []any:
			for _, item := range value {
				items, _ := message[name].([]any)
				message[name] = mergeItem(items, item, name == "tool_calls")
			}
		default:
			message[name] = value
		}
	}
}

// mergeItem continues the item of a list that has the index of delta, or appends delta. A tool call may
// lack its index.
func mergeItem(items []any, delta any, isCall bool) []any {
	piece, ok := delta.(object)
	index, hasIndex := piece["index"].(json.Number)
	if !ok || (!hasIndex && !isCall) {
		return append(items, delta)
	}
	for _, item := range slices.Backward(items) {
		earlier, ok := item.(object)
		earlierIndex, _ := earlier["index"].(json.Number)
		if ok && earlierIndex == index && agree(earlier, piece, "id") && agree(earlier, piece, "type") {
			merge(earlier, piece)
			return items
		}
	}
	return append(items, delta)
}

// agree reports whether two objects have the same text in a member, or one has none.
func agree(a, b object, name string) bool {
	return textOf(a, name) == "" || textOf(b, name) == "" || textOf(a, name) == textOf(b, name)
}
