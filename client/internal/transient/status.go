// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package transient

import (
	"cmp"
	"net/http"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Some errors have a misleading status. A request above the token limit per minute gets 429, but
// can never succeed. AWS throttles with 400, and Anthropic reports missing credit with 400 or 402.
var (
	tooLarge  = regexp.MustCompile(`(?i)request too large`)
	throttled = regexp.MustCompile(`ThrottlingException|credit balance is too low|billing_error`)
)

// httpStatus returns the HTTP status that describes err, or 0 for none.
func httpStatus(err error) int {
	var code int
	var text strings.Builder
	for _, cause := range causes(err) {
		code = cmp.Or(code, typedStatus(cause))
		text.WriteString(textOf(cause) + "\n")
	}
	if code == 0 {
		message := textOf(err)
		beforeBody, _, _ := strings.Cut(message, "{")
		code = cmp.Or(statusIn(beforeBody), statusOfBody(text.String()), statusIn(message))
	}
	switch {
	case code == http.StatusTooManyRequests && tooLarge.MatchString(text.String()):
		return http.StatusRequestEntityTooLarge
	case (code == http.StatusBadRequest || code == http.StatusPaymentRequired) && throttled.MatchString(text.String()):
		return http.StatusTooManyRequests
	}
	return code
}

// typedStatus returns the HTTP failure status that is stored in err itself, or 0. The SDKs of
// OpenAI, Anthropic, Google and Ollama store the status in a field, and the AWS SDK returns it from
// a method.
func typedStatus(err error) int {
	switch e := err.(type) { //nolint:errorlint // the caller has already unwrapped the error
	case interface{ HTTPStatusCode() int }:
		return failure(int64(e.HTTPStatusCode()))
	case interface{ StatusCode() int }:
		return failure(int64(e.StatusCode()))
	}
	return statusField(reflect.ValueOf(err))
}

func statusField(v reflect.Value) int {
	if v = reflect.Indirect(v); v.Kind() != reflect.Struct {
		return 0
	}
	code := 0
	for field, value := range v.Fields() {
		switch {
		case value.CanInt() && slices.Contains([]string{"statuscode", "httpstatuscode", "status", "code"}, strings.ToLower(field.Name)):
			code = cmp.Or(code, failure(value.Int()))
		case field.Type == reflect.TypeFor[*http.Response]():
			code = cmp.Or(code, statusField(value))
		}
	}
	return code
}

// failure returns code if it is the status of a failed request, else 0.
func failure(code int64) int {
	if code < 400 || code > 599 {
		return 0
	}
	return int(code)
}

// kinds maps each HTTP status to the error codes and types that model APIs put into an error body.
// An error inside a stream has no HTTP status of its own, so the status is derived from this table.
// The Python and TypeScript libraries have the same table.
var kinds = map[int][]string{
	400: {"invalid_request_error", "context_length_exceeded", "authentication_error", "permission_error", "not_found_error", "request_too_large"},
	429: {"rate_limit_error", "rate_limit_exceeded", "too_many_requests", "insufficient_quota", "billing_error"},
	500: {"api_error", "server_error", "internal_error", "internal_server_error", "timeout_error"},
	503: {"overloaded", "overloaded_error", "server_is_overloaded", "service_unavailable", "service_unavailable_error", "slow_down"},
}

// bodyFields match the code and the type in a JSON error body, in order of precedence.
var bodyFields = []*regexp.Regexp{regexp.MustCompile(`"code":\s*"?(\w+)`), regexp.MustCompile(`"type":\s*"(\w+)`)}

// statusOfBody returns the status that the JSON error body in text implies, or 0.
func statusOfBody(text string) int {
	for _, field := range bodyFields {
		for _, match := range field.FindAllStringSubmatch(text, -1) {
			if n, err := strconv.ParseInt(match[1], 10, 64); err == nil && failure(n) != 0 {
				return failure(n)
			}
			for code, names := range kinds {
				if slices.Contains(names, match[1]) {
					return code
				}
			}
		}
	}
	return 0
}

// numbered matches a number that may be an HTTP status, and an optional preceding word that marks
// it as one.
var numbered = regexp.MustCompile(`(?i)((?:status|code|http(?:/[\d.]+)?|error|answered|returned|responded|replied|says|said)(?: with)?[ :=(]+)?\b([45]\d\d)\b`)

// statusIn returns the first status in a text such as "status code: 429" or "503 Service
// Unavailable", or 0. A bare number does not count.
func statusIn(text string) int {
	for _, at := range numbered.FindAllStringSubmatchIndex(text, -1) {
		code, _ := strconv.Atoi(text[at[4]:at[5]]) // cannot fail, because the match has three digits
		if name := http.StatusText(code); at[2] >= 0 || name != "" && strings.HasPrefix(text[at[5]:], " "+name) {
			return code
		}
	}
	return 0
}
