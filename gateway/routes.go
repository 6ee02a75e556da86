// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"
	_ "embed" // for the description
	"net/http"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/rpc/jsonview"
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
	on("PUT", "/v1/state/{name...}", "Save", http.StatusCreated, "Save a state as the agent's next version", (*Server).save, append(writes, hawser.CodeKeyframeNeeded)...),
	on("GET", "/v1/state/{name...}", "Restore", http.StatusOK, "Restore a state: the newest, or another version", (*Server).restore, append(gone, hawser.CodeConflict)...),
	on("HEAD", "/v1/state/{name...}", "Show", http.StatusOK, "What a GET would answer with, without the state", (*Server).headState, append(gone, hawser.CodeConflict)...),
	on("DELETE", "/v1/state/{name...}", "Delete", http.StatusNoContent, "Delete the agent and all of its versions", (*Server).remove, append(writes, hawser.CodeNotFound)...),
	on("POST", "/v1/undelete/{name...}", "Undelete", http.StatusOK, "Bring back an agent that was deleted, within 7 days", (*Server).undelete,
		hawser.CodeNotFound, hawser.CodeRefused, hawser.CodeTxnLocked, hawser.CodeOutcomeUnknown),
	on("POST", "/v1/save-all", "SaveAll", http.StatusCreated, "Save several agents at once or none, or one with messages and the ends of effects", (*Server).saveAll,
		append(writes, hawser.CodeNotFound, hawser.CodeMessageGone)...),
	on("POST", "/v1/states", "Restore", http.StatusOK, "Restore many states: each is a line of JSON (restoredPart), then the state", (*Server).manyStates),
	on("GET", "/v1/progress/{id}", "", http.StatusOK, "Tell whether a request with this Progress-Id still moves at this node", (*Server).showProgress, hawser.CodeNotFound),
	on("GET", "/v1/versions/{name...}", "Versions", http.StatusOK, "List an agent's versions, newest first", (*Server).versions, hawser.CodeNotFound, hawser.CodeWrongGeneration),
	on("GET", "/v1/agents", "Agents", http.StatusOK, "List agents by name", (*Server).agents, hawser.CodeWrongGeneration),
	on("GET", "/v1/groups", "Agents", http.StatusOK, "Sum up agents by the next segment of their names", (*Server).groups, hawser.CodeWrongGeneration),
	on("GET", "/v1/namespaces", "Namespaces", http.StatusOK, "List the namespaces that have agents", (*Server).namespaces, hawser.CodeWrongGeneration),
	on("GET", "/v1/agents/{name...}", "Show", http.StatusOK, "Show an agent and its newest version", (*Server).show, hawser.CodeNotFound),
	on("DELETE", "/v1/agents/{name...}", "Delete", http.StatusNoContent, "The same as DELETE of its state", (*Server).remove, append(writes, hawser.CodeNotFound)...),

	on("POST", "/v1/rollback/{name...}", "Rollback", http.StatusCreated, "Make an earlier version the newest again", (*Server).rollback, slices.Concat(writes, gone)...),
	on("POST", "/v1/fork/{name...}", "Fork", http.StatusCreated, "Make this agent of a version of another one", (*Server).fork, slices.Concat(writes, gone)...),
	on("POST", "/v1/pin/{name...}", "Pin", http.StatusOK, "Keep a version whatever retention says, or no longer", (*Server).pin,
		hawser.CodeNotFound, hawser.CodeVersionGone, hawser.CodeRefused, hawser.CodeOutcomeUnknown),
	on("POST", "/v1/remove/{name...}", "RemoveVersions", http.StatusNoContent, "Remove versions for good: all that are named, or none", (*Server).removeVersions,
		hawser.CodeNotFound, hawser.CodeRefused, hawser.CodeOutcomeUnknown),
	on("GET", "/v1/diff/{name...}", "Restore", http.StatusOK, "Compare two versions", (*Server).diff, gone...),
	on("GET", "/v1/events", "Watch", http.StatusOK, "Follow what happens, as server-sent events", (*Server).events, hawser.CodeCompacted, hawser.CodeWrongGeneration),
	on("GET", "/v1/retention", "Retention", http.StatusOK, "Show which versions are kept", (*Server).retention),
	on("PUT", "/v1/retention", "SetRetention", http.StatusOK, "Set which versions are kept", (*Server).setRetention, hawser.CodeRefused, hawser.CodeOutcomeUnknown),
	on("DELETE", "/v1/retention", "SetRetention", http.StatusOK, "Remove the rules of a prefix", (*Server).removeRetention, hawser.CodeNotFound, hawser.CodeOutcomeUnknown),
	on("GET", "/v1/cluster", "Status", http.StatusOK, "Show this node and its cluster", (*Server).status),
	on("GET", "/v1/cluster/history", "History", http.StatusOK, "List what happened by itself to nodes and agents", (*Server).moments),
	on("GET", "/v1/cluster/trend", "Trend", http.StatusOK, "Show saves, their latency and the disks over the last day", (*Server).trend),
	on("GET", "/v1/waiting", "ListWaiting", http.StatusOK, "List what waits for a person", (*Server).waits, hawser.CodeWrongGeneration),
	on("GET", "/v1/limits", "Limits", http.StatusOK, "List the limits of namespaces and identities", (*Server).limits),
	on("PUT", "/v1/limits", "SetLimits", http.StatusNoContent, "Set the limits of a namespace or an identity", (*Server).setLimits, hawser.CodeRefused, hawser.CodeOutcomeUnknown),
	on("DELETE", "/v1/limits", "SetLimits", http.StatusNoContent, "Remove the limits of a namespace or an identity", (*Server).removeLimits, hawser.CodeOutcomeUnknown),
	on("GET", "/v1/audit", "Audit", http.StatusOK, "List who did what", (*Server).audit),

	on("PUT", "/v1/leases/{id}", "OpenLease", http.StatusNoContent, "Open a lease; opening one that is open changes nothing", (*Server).openLease, hawser.CodeLeaseExpired),
	on("DELETE", "/v1/leases/{id}", "EndLease", http.StatusNoContent, "End a lease, and all that it holds", (*Server).endLease),
	on("POST", "/v1/renew", "KeepAlive", http.StatusOK, "Renew leases, and hear what was taken away", (*Server).renew),

	on("POST", "/v1/claims/{name...}", "Acquire", http.StatusOK, "Own an agent, or wait for it", (*Server).claim, held...),
	on("DELETE", "/v1/claims/{name...}", "Release", http.StatusNoContent, "Give an agent back, or stop waiting for it", (*Server).unclaim, held...),
	on("GET", "/v1/claims/{name...}", "Observe", http.StatusOK, "Show who owns an agent and who waits for it", (*Server).showClaim),
	on("GET", "/v1/claims", "Holdings", http.StatusOK, "List agents that somebody owns or waits for", (*Server).claimList, hawser.CodeWrongGeneration),
	on("POST", "/v1/handover/{name...}", "Handover", http.StatusNoContent, "Give an agent to another instance that waits for it", (*Server).handover,
		hawser.CodeNotFound, hawser.CodeRefused, hawser.CodeFenced, hawser.CodeOutcomeUnknown),
	on("POST", "/v1/open/{name...}", "Unclaim", http.StatusNoContent, "End a claim, and let everybody write until the next one", (*Server).open,
		hawser.CodeNotFound, hawser.CodeFenced, hawser.CodeOutcomeUnknown),
	on("PUT", "/v1/quarantine/{name...}", "Save", http.StatusNoContent, "Keep an agent from being run", (*Server).quarantine, writes...),
	on("DELETE", "/v1/quarantine/{name...}", "Save", http.StatusNoContent, "Let an agent be run again", (*Server).unquarantine, append(writes, hawser.CodeRefused)...),
	on("POST", "/v1/locks/{name...}", "Acquire", http.StatusOK, "Take a lock, or wait for it", (*Server).lock, held...),
	on("DELETE", "/v1/locks/{name...}", "Release", http.StatusNoContent, "Give a lock back, or stop waiting for it", (*Server).unlock, held...),
	on("GET", "/v1/locks/{name...}", "Observe", http.StatusOK, "Show who holds a lock and who waits for it", (*Server).showLock),
	on("GET", "/v1/locks", "Holdings", http.StatusOK, "List locks that somebody holds or waits for", (*Server).lockList, hawser.CodeWrongGeneration),

	on("POST", "/v1/effects/{name...}", "BeginEffect", http.StatusOK, "Begin an effect, or hear how it ended", (*Server).beginEffect,
		hawser.CodeEffectResultGone, hawser.CodeFenced, hawser.CodeRequestMismatch, hawser.CodeRefused, hawser.CodeOutcomeUnknown, hawser.CodeTooLarge, hawser.CodeStorageFull),
	on("PUT", "/v1/effects/{name...}", "FinishEffect", http.StatusOK, "Record how an effect ended", (*Server).finishEffect,
		hawser.CodeNotFound, hawser.CodeFenced, hawser.CodeRequestMismatch, hawser.CodeRefused, hawser.CodeOutcomeUnknown, hawser.CodeTooLarge, hawser.CodeStorageFull),

	on("GET", "/v1/effects/{name...}", "ListEffects", http.StatusOK, "List an agent's effects, or show one", (*Server).effects, hawser.CodeNotFound, hawser.CodeWrongGeneration),
	on("POST", "/v1/resolve/{name...}", "ResolveEffect", http.StatusOK, "Record the outcome of an unknown effect", (*Server).resolveEffect,
		hawser.CodeNotFound, hawser.CodeRefused, hawser.CodeOutcomeUnknown, hawser.CodeTooLarge),

	on("PUT", "/v1/cuts/{name...}", "MakeCut", http.StatusCreated, "Note which versions of several agents are the newest now", (*Server).makeCut,
		hawser.CodeNotFound, hawser.CodeRequestMismatch, hawser.CodeRefused, hawser.CodeOutcomeUnknown, hawser.CodeTooLarge),
	on("GET", "/v1/cuts/{name...}", "ShowCut", http.StatusOK, "Show a cut", (*Server).showCut, hawser.CodeNotFound),
	on("DELETE", "/v1/cuts/{name...}", "DeleteCut", http.StatusNoContent, "Delete a cut, not its versions", (*Server).deleteCut, hawser.CodeNotFound, hawser.CodeOutcomeUnknown),
	on("GET", "/v1/cuts", "ListCuts", http.StatusOK, "List cuts", (*Server).cuts, hawser.CodeWrongGeneration),
	on("POST", "/v1/rollback-to/{name...}", "RollbackTo", http.StatusOK, "Roll all agents of a cut back to it", (*Server).rollbackTo,
		hawser.CodeNotFound, hawser.CodeRefused, hawser.CodeVersionGone, hawser.CodeConflict, hawser.CodeOutcomeUnknown),

	on("POST", "/v1/transactions", "Transact", http.StatusOK, "Ask the owners of agents to change together, and wait for the decision", (*Server).transact,
		hawser.CodeNotFound, hawser.CodeTxnAborted, hawser.CodeRequestExpired, hawser.CodeRequestMismatch, hawser.CodeOutcomeUnknown, hawser.CodeTooLarge),
	on("GET", "/v1/transactions", "ListTransactions", http.StatusOK, "List transactions", (*Server).txns, hawser.CodeWrongGeneration),
	on("GET", "/v1/transactions/{id}", "ShowTransaction", http.StatusOK, "Show a transaction", (*Server).showTxn, hawser.CodeNotFound),
	on("POST", "/v1/transactions/{id}", "Resolve", http.StatusOK, "Acknowledge a decision in the place of an agent that is gone", (*Server).resolveTxn,
		hawser.CodeNotFound, hawser.CodeRefused, hawser.CodeOutcomeUnknown),
	on("DELETE", "/v1/transactions/{id}", "Decide", http.StatusOK, "Abort a transaction that is undecided", (*Server).abortTxn,
		hawser.CodeNotFound, hawser.CodeRefused, hawser.CodeOutcomeUnknown),
	on("GET", "/v1/votes/{name...}", "Participate", http.StatusOK, "Hear what transactions want of an agent, or wait for it", (*Server).duties),
	on("PUT", "/v1/votes/{name...}", "Save", http.StatusNoContent, "Vote yes, with the state that the agent gets if the transaction commits", (*Server).voteState,
		append(writes, hawser.CodeNotFound, hawser.CodeRefused)...),
	on("POST", "/v1/votes/{name...}", "Vote", http.StatusNoContent, "Vote no, or yes without another state", (*Server).vote,
		hawser.CodeNotFound, hawser.CodeRefused, hawser.CodeFenced, hawser.CodeTxnLocked, hawser.CodeRequestMismatch, hawser.CodeOutcomeUnknown),
	on("DELETE", "/v1/votes/{name...}", "Acknowledge", http.StatusNoContent, "Acknowledge a decision", (*Server).acknowledge,
		hawser.CodeNotFound, hawser.CodeRefused, hawser.CodeFenced, hawser.CodeOutcomeUnknown),
	on("GET", "/v1/health", "ListHealth", http.StatusOK, "Show how the instances of agents do", (*Server).health),
	on("POST", "/v1/metrics/{name...}", "ObserveMetrics", http.StatusOK, "Have a set of an agent's metrics judged by its earlier sets, and kept", (*Server).observeMetrics,
		hawser.CodeOutcomeUnknown, hawser.CodeStorageFull, hawser.CodeUnimplemented),
	on("GET", "/v1/anomalies", "ListFindings", http.StatusOK, "List what is odd about agents", (*Server).anomalies, hawser.CodeWrongGeneration),

	on("POST", "/v1/messages/{name...}", "Send", http.StatusCreated, "Send an agent a message", (*Server).send,
		hawser.CodeNotFound, hawser.CodeRequestExpired, hawser.CodeRequestMismatch, hawser.CodeOutcomeUnknown, hawser.CodeTooLarge, hawser.CodeStorageFull),
	on("GET", "/v1/messages/{name...}", "Inbox", http.StatusOK, "Read an agent's inbox, or wait for a message", (*Server).receive),
	on("POST", "/v1/answers/{name...}", "Save", http.StatusNoContent, "Answer what a durable run or a LangGraph thread asks, or a question to an agent that nobody runs", (*Server).answer,
		append(writes, hawser.CodeNotFound, hawser.CodeBusy, hawser.CodeRefused, hawser.CodeMessageGone)...),
	on("DELETE", "/v1/sessions/{id}", "CloseSession", http.StatusNoContent, "End a session of messages, which otherwise ends a day after its last one", (*Server).endSession,
		hawser.CodeOutcomeUnknown),
	on("DELETE", "/v1/sessions", "EndSessions", http.StatusOK, "End all sessions of messages that an identity has", (*Server).endSessions, hawser.CodeOutcomeUnknown),

	on("GET", "/v1/access", "ShowAccess", http.StatusOK, "Show tokens, without their secrets, and who may do what", (*Server).showAccess),
	on("PUT", "/v1/access/rules", "SetRule", http.StatusNoContent, "Give an identity a role for some agents", (*Server).grant, hawser.CodeRefused, hawser.CodeOutcomeUnknown),
	on("DELETE", "/v1/access/rules", "SetRule", http.StatusNoContent, "Take a role away", (*Server).ungrant, hawser.CodeNotFound, hawser.CodeRefused, hawser.CodeOutcomeUnknown),
	on("POST", "/v1/access/tokens", "CreateToken", http.StatusCreated, "Create a token, which only this answer shows", (*Server).createToken, hawser.CodeRefused, hawser.CodeOutcomeUnknown),
	on("DELETE", "/v1/access/tokens", "RevokeTokens", http.StatusNoContent, "Revoke a token, or all of an identity", (*Server).revokeTokens, hawser.CodeNotFound, hawser.CodeOutcomeUnknown),
	on("GET", "/v1/access/explain", "Explain", http.StatusOK, "Say whether somebody may do something, and by which rule", (*Server).explain),
	on("PUT", "/v1/access/enforced", "Enforce", http.StatusNoContent, "Switch access control on or off", (*Server).enforce, hawser.CodeRefused, hawser.CodeOutcomeUnknown),
	on("GET", "/v1/access/strangers", "ListStrangers", http.StatusOK, "List callers of the last hour that the rules would refuse", (*Server).strangers),

	on("GET", "/v1/openapi.json", "", http.StatusOK, "This description, by OpenAPI 3.1", (*Server).describe),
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
