// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package transient

import (
	"errors"
	"net/http"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hawserdb/hawser"
)

// Refused reports whether err is an answer that a repetition would get again: an HTTP status
// such as 400 or 401, a code of gRPC such as INVALID_ARGUMENT, or a refusal of the store.
func Refused(err error) bool {
	if ofStore(err) {
		return !Outage(err) && !Partner(err)
	}
	if s, ok := status.FromError(err); ok && !slices.Contains([]codes.Code{codes.Unknown, codes.Internal, codes.DataLoss}, s.Code()) {
		return !grpcOutage(err)
	}
	code := httpStatus(err)
	return code != 0 && !isBusy(code)
}

// Says reports whether the text of an error says that a service is away or busy.
func Says(text string) bool {
	if code := statusIn(text); code != 0 {
		return isBusy(code)
	}
	return away.MatchString(text)
}

// busy reports whether err is the error of a service that is busy, as SDKs and programs write it.
// The store's errors have codes, and their texts quote names and reasons.
func busy(err error) bool {
	if ofStore(err) {
		return false
	}
	if code := httpStatus(err); code != 0 {
		return isBusy(code)
	}
	return !Refused(err) && away.MatchString(err.Error())
}

func ofStore(err error) bool { return hawser.CodeOf(err) != hawser.CodeInternal }

func isBusy(code int) bool {
	switch code {
	case http.StatusRequestTimeout, http.StatusTooEarly, http.StatusTooManyRequests:
		return true
	case http.StatusNotImplemented, http.StatusHTTPVersionNotSupported:
		return false
	}
	return code >= http.StatusInternalServerError
}

// away matches the errors of networks and busy services that have lost their type.
var away = regexp.MustCompile(`(?i)connection (refused|reset)|no such host|name resolution|i/o timeout|timed out|deadline.?exceeded|` +
	`network is unreachable|no route to host|econnrefused|econnreset|etimedout|code = (Unavailable|ResourceExhausted)|` +
	`service.?unavailable|too.?many.?requests|bad gateway|gateway time-?out|overloaded_error|(is|server|model|service) overloaded|` +
	`rate.?limit(ed|.?exceeded|.?reached|.?error)|ThrottlingException`)

// httpStatus returns the status of the HTTP answer that err reports, 0 for none. The SDKs of
// OpenAI, Anthropic, Google and Ollama keep it in a field, and the SDK of AWS has a method.
func httpStatus(err error) int {
	if code := typedStatus(err); code != 0 {
		return code
	}
	return statusIn(err.Error())
}

func typedStatus(err error) int {
	var causes []error
	switch e := err.(type) { //nolint:errorlint // looks at each layer itself
	case interface{ HTTPStatusCode() int }:
		return failure(int64(e.HTTPStatusCode()))
	case interface{ StatusCode() int }:
		return failure(int64(e.StatusCode()))
	case interface{ Unwrap() []error }:
		causes = e.Unwrap()
	default:
		causes = []error{errors.Unwrap(err)}
	}
	if v := reflect.Indirect(reflect.ValueOf(err)); v.Kind() == reflect.Struct {
		for i := range v.NumField() {
			isStatus := slices.Contains([]string{"statuscode", "httpstatuscode", "status", "code"}, strings.ToLower(v.Type().Field(i).Name))
			if f := v.Field(i); isStatus && f.CanInt() && failure(f.Int()) != 0 {
				return int(f.Int())
			}
		}
	}
	for _, cause := range causes {
		if cause != nil {
			if code := typedStatus(cause); code != 0 {
				return code
			}
		}
	}
	return 0
}

// failure returns code if it is the status of a failed request, else 0.
func failure(code int64) int {
	if code < 400 || code > 599 {
		return 0
	}
	return int(code)
}

// numbered matches a number that may be a status, and the word before it that says so.
var numbered = regexp.MustCompile(`(?i)((?:status|code|http(?:/[\d.]+)?|error|answered|returned|responded|replied|says|said)(?: with)?[ :=(]+)?\b([45]\d\d)\b`)

// statusIn returns the first status in a text such as "status code: 429" or "503 Service
// Unavailable", 0 for none. A number alone is no status.
func statusIn(text string) int {
	for _, at := range numbered.FindAllStringSubmatchIndex(text, -1) {
		code, _ := strconv.Atoi(text[at[4]:at[5]]) // three digits
		if name := http.StatusText(code); at[2] >= 0 || name != "" && strings.HasPrefix(text[at[5]:], " "+name) {
			return code
		}
	}
	return 0
}
