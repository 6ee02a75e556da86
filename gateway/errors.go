// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"encoding/hex"
	"errors"
	"net/http"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/app/jsonview"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// fault is the HTTP representation of a hawser.Code.
type fault struct {
	name   string
	status int
}

// faults maps every hawser.Code to its name and HTTP status. The names are part of the API, so
// never rename one.
var faults = map[hawser.Code]fault{
	hawser.CodeInternal:         {"internal", http.StatusInternalServerError},
	hawser.CodeInvalid:          {"invalid", http.StatusBadRequest},
	hawser.CodeNotFound:         {"not_found", http.StatusNotFound},
	hawser.CodeVersionGone:      {"version_gone", http.StatusGone},
	hawser.CodeConflict:         {"conflict", http.StatusPreconditionFailed},
	hawser.CodeFenced:           {"fenced", http.StatusConflict},
	hawser.CodeTooLarge:         {"too_large", http.StatusRequestEntityTooLarge},
	hawser.CodeOverloaded:       {"overloaded", http.StatusTooManyRequests},
	hawser.CodeStorageFull:      {"storage_full", http.StatusInsufficientStorage},
	hawser.CodeUnavailable:      {"unavailable", http.StatusServiceUnavailable},
	hawser.CodeNotLeader:        {"not_leader", http.StatusServiceUnavailable},
	hawser.CodeOutcomeUnknown:   {"outcome_unknown", http.StatusGatewayTimeout},
	hawser.CodeRequestExpired:   {"request_expired", http.StatusConflict},
	hawser.CodeRequestMismatch:  {"request_mismatch", http.StatusBadRequest},
	hawser.CodeWrongGeneration:  {"wrong_generation", http.StatusConflict},
	hawser.CodeCorrupt:          {"corrupt", http.StatusInternalServerError},
	hawser.CodeUnauthenticated:  {"unauthenticated", http.StatusUnauthorized},
	hawser.CodePermissionDenied: {"permission_denied", http.StatusForbidden},
	hawser.CodeUnimplemented:    {"unimplemented", http.StatusNotImplemented},
	hawser.CodeDeadline:         {"deadline", http.StatusGatewayTimeout},
	hawser.CodeCanceled:         {"canceled", http.StatusServiceUnavailable},
	hawser.CodeRefused:          {"refused", http.StatusConflict},
	hawser.CodeKeyframeNeeded:   {"keyframe_needed", http.StatusConflict},
	hawser.CodeCompacted:        {"compacted", http.StatusGone},
	hawser.CodeLeaseExpired:     {"lease_expired", http.StatusConflict},
	hawser.CodeOwnershipLost:    {"ownership_lost", http.StatusConflict},
	hawser.CodeBusy:             {"busy", http.StatusConflict},
	hawser.CodeTxnLocked:        {"txn_locked", http.StatusConflict},
	hawser.CodeTxnAborted:       {"txn_aborted", http.StatusConflict},
	hawser.CodeTxnUndone:        {"txn_undone", http.StatusConflict},
	hawser.CodeMessageGone:      {"message_gone", http.StatusConflict},
	hawser.CodeEffectUnknown:    {"effect_unknown", http.StatusConflict},
	hawser.CodeEffectSkipped:    {"effect_skipped", http.StatusConflict},
	hawser.CodeEffectFailed:     {"effect_failed", http.StatusConflict},
	hawser.CodeWrongCluster:     {"wrong_cluster", http.StatusServiceUnavailable},
	hawser.CodeEffectResultGone: {"effect_result_gone", http.StatusGone},
}

func codeName(code hawser.Code) string { return faults[code].name }

// advice maps each retry advice to its name in the API.
var advice = map[hawser.Retry]string{
	hawser.RetryNever: "never", hawser.RetryElsewhere: "elsewhere", hawser.RetryBackoff: "backoff", hawser.RetrySameID: "same-id",
}

// retryOf returns the retry advice for a code. It allows a retry after a timeout or a cancellation,
// because these come from the node's limits and not from the caller's.
func retryOf(code hawser.Code) string {
	if code == hawser.CodeDeadline || code == hawser.CodeCanceled {
		return advice[hawser.RetryBackoff]
	}
	return advice[code.Retry()]
}

// problem is an error in the JSON format of RFC 9457.
type problem struct {
	Title  string `json:"title"`
	Status int    `json:"status"`
	Code   string `json:"code" doc:"machine-readable error code; programs should act on code and retry"`
	Retry  string `json:"retry" enum:"never,elsewhere,backoff,same-id" doc:"whether to retry: never, on another node (elsewhere), after a delay (backoff), or only with the same Idempotency-Key because the request may have been executed (same-id)"`
	Detail string `json:"detail" doc:"human-readable description of the error and what to do"`

	Reason string `json:"reason_code" doc:"distinguishes errors with the same code, such as inbox_full; empty for most errors"`

	Head    *uint64           `json:"head,omitempty" doc:"conflict: the number of the newest version, or 0 for none"`
	Version *jsonview.Version `json:"version,omitempty" doc:"conflict: the newest version"`
	Agent   string            `json:"agent,omitempty" doc:"not_found, or the reason inbox_full: the recipient of a message that the save sends"`
	Owner   string            `json:"owner,omitempty" doc:"fenced: the instance that owns the agent"`
	Key     string            `json:"idempotency_key,omitempty" doc:"outcome_unknown: the Idempotency-Key for the retry, if the request had none"`
	Seen    string            `json:"seen,omitempty" doc:"outcome_unknown: the Hawser-Seen value for the retry"`

	HoldsLimit bool       `json:"holds_limit,omitempty" doc:"the reason inbox_full: the recipient waits for a concurrency limit under which the saving agent's claim counts, so release that claim"`
	Inbox      *inboxNeed `json:"inbox,omitempty" doc:"the reason inbox_full: what the save needs of another agent's inbox. Pass it to /v1/queues/postpone if you give the step up"`

	Remaining []string `json:"remaining,omitempty" doc:"refused, with the reason erasure_incomplete: the first 1000 agents that remain"`
}

// seenError is an error whose response has the header Hawser-Seen, unless the value is zero. A write
// that creates a deleted agent again needs that header, so that the cluster recognizes its retry.
type seenError struct {
	error
	seen seen
}

// Unwrap returns the cause.
func (e *seenError) Unwrap() error { return e.error }

// describe returns err as a problem.
func describe(err error) problem {
	code := hawser.CodeOf(err)
	f, ok := faults[code]
	if !ok { // report an unknown code from a newer node as an internal error
		f = faults[hawser.CodeInternal]
	}
	p := problem{Title: http.StatusText(f.status), Status: f.status, Code: f.name, Retry: retryOf(code), Detail: err.Error()}
	p.Reason = string(hawser.ReasonOf(err))
	if e, ok := errors.AsType[*hawser.ConflictError](err); ok {
		p.Head = &e.Head.Number
		if e.Head.Number != 0 {
			v := jsonview.OfVersion(e.Head)
			p.Version = &v
		}
	}
	p.Agent = refusingRecipient(err)
	if e, ok := errors.AsType[*wire.FullInboxError](err); ok {
		p.Inbox, p.HoldsLimit = viewInboxNeed(e.Need), e.HoldsLimit
	}
	if e, ok := errors.AsType[*hawser.FencedError](err); ok {
		p.Owner = e.Owner
	}
	if e, ok := errors.AsType[*incompleteError](err); ok {
		p.Remaining = e.remaining
	}
	_, several := errors.AsType[*client.UnknownSavesError](err) // each save in a batch has its own idempotency key, so there is no single key to report
	if e, ok := errors.AsType[*hawser.UnknownOutcomeError](err); ok && !several {
		p.Key, p.Seen = hex.EncodeToString(e.RequestID.Nonce[:]), seen{e.RequestID.Generation, e.RequestID.Seen}.String()
	}
	return p
}

// refusingRecipient returns the name of the missing or full recipient for which a save was refused, or "".
func refusingRecipient(err error) string {
	e, ok := errors.AsType[*hawser.Error](err)
	if !ok {
		return ""
	}
	isRefusal := e.Code == hawser.CodeNotFound || e.Reason == hawser.ReasonInboxFull
	if !isRefusal || e.Op != "emit" {
		return refusingRecipient(e.Err)
	}
	_, name, _ := strings.Cut(e.Key, "/") // the key has the form "namespace/name"
	return name
}

// fail writes err as the response.
func fail(w http.ResponseWriter, r *http.Request, err error) {
	p := describe(err)
	if failAsEvent(w, r, p) {
		return
	}
	h := w.Header()
	for _, name := range []string{"ETag", "Repr-Digest", "Content-Length"} { // remove headers that were set for the successful response
		h.Del(name)
	}
	h.Set("Content-Type", "application/problem+json")
	h.Set("Hawser-Error", p.Code+"; retry="+p.Retry) // repeat the error in a header, because a response to HEAD has no body
	if e, ok := errors.AsType[*seenError](err); ok && e.seen != (seen{}) {
		h.Set("Hawser-Seen", e.seen.String())
	}
	if p.Status == http.StatusTooManyRequests || p.Status == http.StatusServiceUnavailable {
		h.Set("Retry-After", "1")
	}
	if p.Status == http.StatusUnauthorized {
		h.Set("WWW-Authenticate", "Bearer")
	}
	allowWrite(w, ioTimeout) // the request's deadline may have passed during a long wait
	w.WriteHeader(p.Status)
	if r.Method != http.MethodHead {
		_, _ = w.Write(encode(p)) // the client may have disconnected
	}
}
