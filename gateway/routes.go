// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"
	_ "embed" // for openapi.json
	"net/http"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/app/jsonview"
)

// description is the OpenAPI document. "make reference" generates it from the routes.
//
//go:embed openapi.json
var description []byte

type descriptionAnswer struct{}

// write implements writer.
func (descriptionAnswer) write(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	send(w, r, http.StatusOK, description)
}

func (s *Server) describe(context.Context, *struct{}) (descriptionAnswer, error) {
	return descriptionAnswer{}, nil
}

// writes lists the error codes of routes that create a version. gone lists the error codes of
// routes that read a version.
var (
	writes = []hawser.Code{
		hawser.CodeConflict, hawser.CodeFenced, hawser.CodeTooLarge, hawser.CodeStorageFull, hawser.CodeOutcomeUnknown,
		hawser.CodeRequestExpired, hawser.CodeRequestMismatch, hawser.CodeWrongGeneration, hawser.CodeTxnLocked,
	}
	gone = []hawser.Code{hawser.CodeNotFound, hawser.CodeVersionGone, hawser.CodeCorrupt}
)

// held lists the errors of routes for claims and locks.
var held = []hawser.Code{hawser.CodeBusy, hawser.CodeLeaseExpired, hawser.CodeOutcomeUnknown}

// routes lists all routes of the API.
var routes = []route{
	on("PUT", "/v1/state/{name...}", "Save", http.StatusCreated, "Save a state as the agent's next version", (*Server).save, append(writes, hawser.CodeKeyframeNeeded, hawser.CodeBusy)...),
	on("POST", "/v1/append/{name...}", "Save", http.StatusCreated, "Save a state that consists of the start of an earlier version and the body", (*Server).appendState,
		append(writes, hawser.CodeKeyframeNeeded, hawser.CodeMessageGone, hawser.CodeBusy)...),
	on("GET", "/v1/state/{name...}", "Restore", http.StatusOK, "Restore the newest state or a given version", (*Server).restore, append(gone, hawser.CodeConflict, hawser.CodeTooLarge)...),
	on("HEAD", "/v1/state/{name...}", "Show", http.StatusOK, "Return the headers of GET without the state", (*Server).headState, append(gone, hawser.CodeConflict)...),
	on("DELETE", "/v1/state/{name...}", "Delete", http.StatusNoContent, "Delete the agent and all of its versions", (*Server).remove, append(writes, hawser.CodeNotFound)...),
	on("POST", "/v1/erase/{name...}", "Delete", http.StatusOK, "Purge a conversation, and fail if any of its agents remain", (*Server).erase,
		hawser.CodeRefused, hawser.CodeConflict, hawser.CodeTxnLocked, hawser.CodeOutcomeUnknown),
	on("POST", "/v1/undelete/{name...}", "Undelete", http.StatusOK, "Undelete an agent, within 7 days of its deletion", (*Server).undelete,
		hawser.CodeNotFound, hawser.CodeRefused, hawser.CodeTxnLocked, hawser.CodeOutcomeUnknown),
	on("POST", "/v1/save-all", "SaveAll", http.StatusCreated, "Save several agents atomically, or one agent with messages and effect outcomes", (*Server).saveAll,
		append(writes, hawser.CodeNotFound, hawser.CodeMessageGone)...),
	on("POST", "/v1/save-each", "Save", http.StatusOK, "Save several agents independently; each save succeeds or fails on its own", (*Server).saveEach, hawser.CodeTooLarge),
	on("GET", "/v1/wait/{name...}", "Watch", http.StatusOK, "Show an agent after it has changed; an owner's saves are noticed when its claim ends", (*Server).wait, hawser.CodeNotFound),
	on("POST", "/v1/states", "Restore", http.StatusOK, "Restore many states; each is one line of JSON (restoredPart) followed by the state", (*Server).manyStates),
	on("GET", "/v1/progress/{id}", "", http.StatusOK, "Show whether the request with this Progress-Id is making progress on this node", (*Server).showProgress, hawser.CodeNotFound),
	on("GET", "/v1/versions/{name...}", "Versions", http.StatusOK, "List an agent's versions, newest first", (*Server).versions, hawser.CodeNotFound, hawser.CodeVersionGone, hawser.CodeWrongGeneration),
	on("GET", "/v1/agents", "Agents", http.StatusOK, "List agents by name", (*Server).agents, hawser.CodeWrongGeneration),
	on("GET", "/v1/groups", "Agents", http.StatusOK, "Summarize agents, grouped by the next segment of their names", (*Server).groups, hawser.CodeWrongGeneration),
	on("GET", "/v1/activity", "Agents", http.StatusOK, "List conversations and runs, with the most recent activity first", (*Server).listActivity, hawser.CodeWrongGeneration),
	on("GET", "/v1/namespaces", "Namespaces", http.StatusOK, "List the namespaces that have agents", (*Server).namespaces, hawser.CodeWrongGeneration),
	on("GET", "/v1/agents/{name...}", "Show", http.StatusOK, "Show an agent and its newest version", (*Server).show, hawser.CodeNotFound),
	on("GET", "/v1/threads/{name...}", "Agents", http.StatusOK, "List the agents that store one conversation together with this agent", (*Server).showThread),
	on("DELETE", "/v1/agents/{name...}", "Delete", http.StatusNoContent, "Delete the agent; same as DELETE on its state", (*Server).remove, append(writes, hawser.CodeNotFound)...),

	on("POST", "/v1/rollback/{name...}", "Rollback", http.StatusCreated, "Roll back to an earlier version", (*Server).rollback, slices.Concat(writes, gone)...),
	on("POST", "/v1/rollback-plan", "Versions", http.StatusOK, "Report what would happen again if agents were rolled back", (*Server).rollbackPlan, gone...),
	on("POST", "/v1/fork/{name...}", "Fork", http.StatusCreated, "Create this agent from a version of another agent", (*Server).fork, slices.Concat(writes, gone)...),
	on("POST", "/v1/pin/{name...}", "Pin", http.StatusOK, "Pin a version so that retention keeps it, or unpin it", (*Server).pin,
		hawser.CodeNotFound, hawser.CodeVersionGone, hawser.CodeRefused, hawser.CodeOutcomeUnknown),
	on("POST", "/v1/remove/{name...}", "RemoveVersions", http.StatusNoContent, "Permanently remove the given versions, all or none", (*Server).removeVersions,
		hawser.CodeNotFound, hawser.CodeRefused, hawser.CodeOutcomeUnknown),
	on("GET", "/v1/diff/{name...}", "Restore", http.StatusOK, "Compare two versions", (*Server).diff, append(gone, hawser.CodeTooLarge)...),
	on("POST", "/v1/diff/{name...}", "Show", http.StatusOK, "Compare two versions that the caller has decoded to JSON", (*Server).diffDecoded, hawser.CodeNotFound, hawser.CodeVersionGone, hawser.CodeTooLarge),
	on("GET", "/v1/events", "Watch", http.StatusOK, "Stream events as server-sent events", (*Server).events, hawser.CodeCompacted, hawser.CodeWrongGeneration),
	on("GET", "/v1/retention", "Retention", http.StatusOK, "Show the retention policy", (*Server).retention),
	on("PUT", "/v1/retention", "SetRetention", http.StatusOK, "Set a retention policy", (*Server).setRetention, hawser.CodeRefused, hawser.CodeOutcomeUnknown),
	on("DELETE", "/v1/retention", "SetRetention", http.StatusOK, "Remove the retention policy of a prefix", (*Server).removeRetention, hawser.CodeNotFound, hawser.CodeOutcomeUnknown),
	on("POST", "/v1/retention/resume", "ResumeRetention", http.StatusOK, "Resume retention, which is paused after a restore", (*Server).resumeRetention, hawser.CodeOutcomeUnknown),
	on("GET", "/v1/cluster", "Status", http.StatusOK, "Show this node and its cluster", (*Server).status),
	on("GET", "/v1/cluster/history", "History", http.StatusOK, "List the history of automatic changes to nodes and agents", (*Server).moments),
	on("GET", "/v1/cluster/trend", "Trend", http.StatusOK, "Show save counts, save latency and disk usage for the last day", (*Server).trend),
	on("POST", "/v1/clock/advance", "AdvanceClock", http.StatusOK, "Move the time of a node with a test clock forward", (*Server).advanceClock, hawser.CodeRefused, hawser.CodeOutcomeUnknown),
	on("GET", "/v1/waiting", "ListWaiting", http.StatusOK, "List items that need a person's attention", (*Server).waits, hawser.CodeWrongGeneration),
	on("GET", "/v1/limits", "Limits", http.StatusOK, "List the limits of namespaces and identities", (*Server).limits),
	on("PUT", "/v1/limits", "SetLimits", http.StatusNoContent, "Set the limits of a namespace or an identity", (*Server).setLimits, hawser.CodeRefused, hawser.CodeOutcomeUnknown),
	on("DELETE", "/v1/limits", "SetLimits", http.StatusNoContent, "Remove the limits of a namespace or an identity", (*Server).removeLimits, hawser.CodeOutcomeUnknown),
	on("GET", "/v1/audit", "Audit", http.StatusOK, "List audit entries", (*Server).audit),

	on("PUT", "/v1/leases/{id}", "OpenLease", http.StatusNoContent, "Open a lease; does nothing if the lease is already open", (*Server).openLease, hawser.CodeLeaseExpired),
	on("DELETE", "/v1/leases/{id}", "EndLease", http.StatusNoContent, "End a lease and release its claims and locks", (*Server).endLease),
	on("POST", "/v1/renew", "KeepAlive", http.StatusOK, "Renew leases, and list lost claims and locks", (*Server).renew),

	on("POST", "/v1/claims/{name...}", "Acquire", http.StatusOK, "Claim an agent, or wait for the claim", (*Server).claim, held...),
	on("DELETE", "/v1/claims/{name...}", "Release", http.StatusNoContent, "Release a claim, or stop waiting for it", (*Server).unclaim, held...),
	on("GET", "/v1/claims/{name...}", "Observe", http.StatusOK, "Show who owns an agent and who waits for it", (*Server).showClaim),
	on("GET", "/v1/claims", "Holdings", http.StatusOK, "List agents that have an owner or waiters", (*Server).claimList, hawser.CodeWrongGeneration),
	on("POST", "/v1/queues/claim", "ClaimDue", http.StatusOK, "Claim due agents, or wait until one is due", (*Server).claimDue, hawser.CodeRefused, hawser.CodeOutcomeUnknown),
	on("POST", "/v1/queues/postpone", "Postpone", http.StatusNoContent, "Make a claimed agent due after a delay, and not earlier", (*Server).postpone,
		hawser.CodeFenced, hawser.CodeWrongGeneration, hawser.CodeOutcomeUnknown),
	on("POST", "/v1/queues/admit", "Admit", http.StatusOK, "Count a claim, or one more start, under the agent's limit", (*Server).admitClaim,
		hawser.CodeNotFound, hawser.CodeFenced, hawser.CodeWrongGeneration, hawser.CodeOutcomeUnknown),
	on("GET", "/v1/queues", "ListQueues", http.StatusOK, "List the queues of due agents", (*Server).listQueues),
	on("DELETE", "/v1/queues", "Unserve", http.StatusNoContent, "Remove the registration of a served prefix", (*Server).unserve, hawser.CodeNotFound, hawser.CodeOutcomeUnknown),
	on("POST", "/v1/handover/{name...}", "Handover", http.StatusNoContent, "Hand an agent over to a waiting instance", (*Server).handover,
		hawser.CodeNotFound, hawser.CodeRefused, hawser.CodeFenced, hawser.CodeOutcomeUnknown),
	on("POST", "/v1/open/{name...}", "Unclaim", http.StatusNoContent, "End a claim, and allow writes without a fence until the next claim", (*Server).open,
		hawser.CodeNotFound, hawser.CodeFenced, hawser.CodeOutcomeUnknown),
	on("PUT", "/v1/quarantine/{name...}", "Save", http.StatusNoContent, "Quarantine an agent so that it is not run", (*Server).quarantine, writes...),
	on("DELETE", "/v1/quarantine/{name...}", "Save", http.StatusNoContent, "Release an agent from quarantine", (*Server).unquarantine, append(writes, hawser.CodeRefused)...),
	on("POST", "/v1/locks/{name...}", "Acquire", http.StatusOK, "Acquire a lock, or wait for it", (*Server).lock, held...),
	on("DELETE", "/v1/locks/{name...}", "Release", http.StatusNoContent, "Release a lock, or stop waiting for it", (*Server).unlock, held...),
	on("GET", "/v1/locks/{name...}", "Observe", http.StatusOK, "Show who holds a lock and who waits for it", (*Server).showLock),
	on("GET", "/v1/locks", "Holdings", http.StatusOK, "List locks that have holders or waiters", (*Server).lockList, hawser.CodeWrongGeneration),

	on("POST", "/v1/effects/{name...}", "BeginEffect", http.StatusOK, "Begin an effect, or get its recorded outcome", (*Server).beginEffect,
		hawser.CodeEffectResultGone, hawser.CodeNotFound, hawser.CodeFenced, hawser.CodeRequestMismatch, hawser.CodeRefused, hawser.CodeOutcomeUnknown, hawser.CodeTooLarge, hawser.CodeStorageFull),
	on("PUT", "/v1/effects/{name...}", "FinishEffect", http.StatusOK, "Record the outcome of an effect", (*Server).finishEffect,
		hawser.CodeNotFound, hawser.CodeFenced, hawser.CodeRequestMismatch, hawser.CodeRefused, hawser.CodeOutcomeUnknown, hawser.CodeTooLarge, hawser.CodeStorageFull),

	on("GET", "/v1/effects/{name...}", "ListEffects", http.StatusOK, "List an agent's effects, or show one", (*Server).effects, hawser.CodeNotFound, hawser.CodeWrongGeneration),
	on("POST", "/v1/resolve/{name...}", "ResolveEffect", http.StatusOK, "Record the outcome of an unknown effect", (*Server).resolveEffect,
		hawser.CodeNotFound, hawser.CodeRefused, hawser.CodeOutcomeUnknown, hawser.CodeTooLarge),

	on("PUT", "/v1/cuts/{name...}", "MakeCut", http.StatusCreated, "Create a cut of the newest versions of several agents", (*Server).makeCut,
		hawser.CodeNotFound, hawser.CodeRequestMismatch, hawser.CodeRefused, hawser.CodeOutcomeUnknown, hawser.CodeTooLarge),
	on("GET", "/v1/cuts/{name...}", "ShowCut", http.StatusOK, "Show a cut", (*Server).showCut, hawser.CodeNotFound),
	on("DELETE", "/v1/cuts/{name...}", "DeleteCut", http.StatusNoContent, "Delete a cut and keep its versions", (*Server).deleteCut, hawser.CodeNotFound, hawser.CodeOutcomeUnknown),
	on("GET", "/v1/cuts", "ListCuts", http.StatusOK, "List cuts", (*Server).cuts, hawser.CodeWrongGeneration),
	on("POST", "/v1/rollback-to/{name...}", "RollbackTo", http.StatusOK, "Roll back all agents of a cut", (*Server).rollbackTo,
		hawser.CodeNotFound, hawser.CodeRefused, hawser.CodeVersionGone, hawser.CodeConflict, hawser.CodeOutcomeUnknown),

	on("POST", "/v1/transactions", "Transact", http.StatusOK, "Begin a transaction across agents, and wait for the decision", (*Server).transact,
		hawser.CodeNotFound, hawser.CodeTxnAborted, hawser.CodeRequestExpired, hawser.CodeRequestMismatch, hawser.CodeOutcomeUnknown, hawser.CodeTooLarge,
		hawser.CodeTxnUndone, hawser.CodeTxnLocked, hawser.CodeStorageFull, hawser.CodeUnimplemented, hawser.CodeConflict, hawser.CodeFenced, hawser.CodeWrongGeneration),
	on("GET", "/v1/transactions", "ListTransactions", http.StatusOK, "List transactions", (*Server).txns, hawser.CodeWrongGeneration),
	on("GET", "/v1/transactions/{id}", "ShowTransaction", http.StatusOK, "Show a transaction, and optionally wait for its decision", (*Server).showTxn, hawser.CodeNotFound),
	on("POST", "/v1/transactions/{id}", "Resolve", http.StatusOK, "Acknowledge a decision on behalf of an agent that is gone", (*Server).resolveTxn,
		hawser.CodeNotFound, hawser.CodeRefused, hawser.CodeOutcomeUnknown),
	on("DELETE", "/v1/transactions/{id}", "Decide", http.StatusOK, "Abort an undecided transaction", (*Server).abortTxn,
		hawser.CodeNotFound, hawser.CodeRefused, hawser.CodeOutcomeUnknown),
	on("GET", "/v1/transaction-log", "ShowTransactionLog", http.StatusOK, "Show the settings and the size of the transaction log", (*Server).showTxnLog, hawser.CodeUnimplemented),
	on("PUT", "/v1/transaction-log", "SetTransactionLog", http.StatusOK, "Change the settings of the transaction log", (*Server).setTxnLog,
		hawser.CodeOutcomeUnknown, hawser.CodeUnimplemented),
	on("GET", "/v1/transaction-log/entries", "ListDecisions", http.StatusOK, "List the decisions in the transaction log, oldest first", (*Server).decisions,
		hawser.CodeWrongGeneration, hawser.CodeUnimplemented),
	on("POST", "/v1/votes", "ExchangeVotes", http.StatusOK, "Send the votes of a process, and wait for the next requests and decisions", (*Server).exchangeVotes,
		hawser.CodeRequestExpired, hawser.CodeUnimplemented),
	on("GET", "/v1/votes/{name...}", "Participate", http.StatusOK, "Get the pending work of an agent with stored votes, or wait for it", (*Server).duties),
	on("PUT", "/v1/votes/{name...}", "Save", http.StatusNoContent,
		"Vote yes, with the state to save if the transaction commits; after refused or not_found, an earlier attempt may still have been counted", (*Server).voteState,
		append(writes, hawser.CodeNotFound, hawser.CodeRefused)...),
	on("POST", "/v1/votes/{name...}", "Vote", http.StatusNoContent, "Vote no, or vote yes without changing the state", (*Server).vote,
		hawser.CodeNotFound, hawser.CodeRefused, hawser.CodeFenced, hawser.CodeTxnLocked, hawser.CodeRequestMismatch, hawser.CodeOutcomeUnknown),
	on("DELETE", "/v1/votes/{name...}", "Acknowledge", http.StatusNoContent, "Acknowledge a decision", (*Server).acknowledge,
		hawser.CodeNotFound, hawser.CodeRefused, hawser.CodeFenced, hawser.CodeOutcomeUnknown),
	on("POST", "/v1/vote-failures/{name...}", "ReportFailure", http.StatusNoContent, "Report why an agent cannot vote yet", (*Server).reportFailure,
		hawser.CodeNotFound, hawser.CodeRefused, hawser.CodeFenced, hawser.CodeOutcomeUnknown, hawser.CodeUnimplemented),
	on("POST", "/v1/step-errors", "ReportStepError", http.StatusNoContent, "Report the error of a claimed agent's step", (*Server).reportStepError,
		hawser.CodeFenced, hawser.CodeWrongGeneration, hawser.CodeOutcomeUnknown),
	on("GET", "/v1/health", "ListHealth", http.StatusOK, "Show the health of agent instances", (*Server).health),
	on("POST", "/v1/metrics/{name...}", "ObserveMetrics", http.StatusOK, "Record a set of an agent's metrics, and check it for anomalies against earlier sets", (*Server).observeMetrics,
		hawser.CodeOutcomeUnknown, hawser.CodeStorageFull, hawser.CodeUnimplemented),
	on("GET", "/v1/anomalies", "ListFindings", http.StatusOK, "List anomalies of agents", (*Server).anomalies, hawser.CodeWrongGeneration),

	on("POST", "/v1/messages/{name...}", "Send", http.StatusCreated, "Send a message to an agent", (*Server).send,
		hawser.CodeNotFound, hawser.CodeRequestExpired, hawser.CodeRequestMismatch, hawser.CodeOutcomeUnknown, hawser.CodeTooLarge, hawser.CodeStorageFull),
	on("GET", "/v1/messages/{name...}", "Inbox", http.StatusOK, "Read an agent's inbox, or wait for a message", (*Server).receive),
	on("POST", "/v1/answers/{name...}", "Save", http.StatusNoContent, "Answer a question from a durable run or a LangGraph thread, or a question to an agent that is not running", (*Server).answer,
		append(writes, hawser.CodeNotFound, hawser.CodeBusy, hawser.CodeRefused, hawser.CodeMessageGone)...),
	on("DELETE", "/v1/sessions/{id}", "CloseSession", http.StatusNoContent, "End a sender session; an idle session otherwise expires after a day", (*Server).endSession,
		hawser.CodeOutcomeUnknown),
	on("DELETE", "/v1/sessions", "EndSessions", http.StatusOK, "End all sender sessions of an identity", (*Server).endSessions, hawser.CodeOutcomeUnknown),

	on("POST", "/v1/streams/{name...}", "AppendStream", http.StatusOK, "Append to an agent's output stream", (*Server).appendStream,
		hawser.CodeNotFound, hawser.CodeFenced, hawser.CodeRefused, hawser.CodeWrongGeneration, hawser.CodeOutcomeUnknown, hawser.CodeTooLarge, hawser.CodeStorageFull),
	on("POST", "/v1/stream-appends", "AppendStream", http.StatusOK, "Append to several output streams; each append succeeds or fails on its own",
		(*Server).appendStreams, hawser.CodeTooLarge),
	followRoute("GET", "Follow an agent's output stream as server-sent events", hawser.CodeCompacted, hawser.CodeNotFound),
	followRoute("HEAD", "Return the position of a stream's newest event, in Stream-Next-Offset", hawser.CodeNotFound),
	on("POST", "/v1/stream-urls/{name...}", "SignStream", http.StatusOK, "Create a signed URL that reads one stream", (*Server).signStream),

	on("GET", "/v1/access", "ShowAccess", http.StatusOK, "Show access rules and tokens, without their secrets", (*Server).showAccess),
	on("PUT", "/v1/access/rules", "SetRule", http.StatusNoContent, "Grant an identity a role on a set of agents", (*Server).grant, hawser.CodeRefused, hawser.CodeOutcomeUnknown),
	on("DELETE", "/v1/access/rules", "SetRule", http.StatusNoContent, "Revoke a role", (*Server).ungrant, hawser.CodeNotFound, hawser.CodeRefused, hawser.CodeOutcomeUnknown),
	on("POST", "/v1/access/tokens", "CreateToken", http.StatusCreated, "Create a token; only this response contains the secret", (*Server).createToken, hawser.CodeRefused, hawser.CodeOutcomeUnknown),
	on("DELETE", "/v1/access/tokens", "RevokeTokens", http.StatusNoContent, "Revoke a token, or all tokens of an identity", (*Server).revokeTokens, hawser.CodeNotFound, hawser.CodeOutcomeUnknown),
	on("GET", "/v1/access/explain", "Explain", http.StatusOK, "Show whether an identity may make a call, and which rule allows it", (*Server).explain),
	on("PUT", "/v1/access/enforced", "Enforce", http.StatusNoContent, "Enable or disable access control", (*Server).enforce, hawser.CodeRefused, hawser.CodeOutcomeUnknown),
	on("GET", "/v1/access/strangers", "ListStrangers", http.StatusOK, "List callers of the last hour that the access rules would reject", (*Server).strangers),

	on("GET", "/v1/openapi.json", "", http.StatusOK, "Get this API description in OpenAPI 3.1 format", (*Server).describe),
}

// Route describes a route of the API and the gRPC call that it makes for its caller. The node
// authorizes that call. A route has no permissions of its own.
type Route struct {
	Method, Path string
	// Call names the gRPC method, such as "SaveAll". It is empty if the route does not call the
	// node.
	Call string
}

// Routes returns all routes.
func Routes() []Route {
	return jsonview.All(routes, func(r route) Route { return Route{r.method, r.path, r.call} })
}
