// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

// Route is a route of the API with the gRPC call that it makes for its caller. The node decides about that
// call; a route has no rights of its own.
type Route struct {
	Method, Path string
	// Call names the method, such as "SaveAll"; empty for a route that asks the node for nothing.
	Call string
}

// Routes returns all routes. The call of one that nobody has noted is "?".
func Routes() []Route {
	list := make([]Route, len(routes))
	for i, r := range routes {
		call, known := calls[r.method+" "+r.path]
		if !known {
			call = "?"
		}
		list[i] = Route{r.method, r.path, call}
	}
	return list
}

var calls = map[string]string{
	"PUT /v1/state/{name...}": "Save", "GET /v1/state/{name...}": "Restore", "HEAD /v1/state/{name...}": "Show", "DELETE /v1/state/{name...}": "Delete",
	"POST /v1/undelete/{name...}": "Undelete", "POST /v1/save-all": "SaveAll", "POST /v1/states": "Restore", "GET /v1/versions/{name...}": "Versions", "GET /v1/agents": "Agents",
	"GET /v1/groups": "Agents", "GET /v1/namespaces": "Namespaces",
	"GET /v1/agents/{name...}": "Show", "DELETE /v1/agents/{name...}": "Delete",
	"POST /v1/rollback/{name...}": "Rollback", "POST /v1/fork/{name...}": "Fork", "POST /v1/pin/{name...}": "Pin", "POST /v1/remove/{name...}": "RemoveVersions",
	"GET /v1/diff/{name...}": "Restore", "GET /v1/events": "Watch",
	"GET /v1/retention": "Retention", "PUT /v1/retention": "SetRetention", "DELETE /v1/retention": "SetRetention", "GET /v1/cluster": "Status",
	"PUT /v1/leases/{id}": "OpenLease", "DELETE /v1/leases/{id}": "EndLease", "POST /v1/renew": "KeepAlive",
	"POST /v1/claims/{name...}": "Acquire", "DELETE /v1/claims/{name...}": "Release", "GET /v1/claims/{name...}": "Observe", "GET /v1/claims": "Holdings",
	"POST /v1/handover/{name...}": "Handover", "POST /v1/open/{name...}": "Unclaim",
	"PUT /v1/quarantine/{name...}": "Save", "DELETE /v1/quarantine/{name...}": "Save",
	"POST /v1/locks/{name...}": "Acquire", "DELETE /v1/locks/{name...}": "Release", "GET /v1/locks/{name...}": "Observe", "GET /v1/locks": "Holdings",
	"POST /v1/effects/{name...}": "BeginEffect", "PUT /v1/effects/{name...}": "FinishEffect", "GET /v1/effects/{name...}": "ListEffects", "POST /v1/resolve/{name...}": "ResolveEffect",
	"PUT /v1/cuts/{name...}": "MakeCut", "GET /v1/cuts/{name...}": "ShowCut", "DELETE /v1/cuts/{name...}": "DeleteCut", "GET /v1/cuts": "ListCuts",
	"POST /v1/rollback-to/{name...}": "RollbackTo",
	"POST /v1/transactions":          "Transact", "GET /v1/transactions": "ListTransactions", "GET /v1/transactions/{id}": "ShowTransaction", "DELETE /v1/transactions/{id}": "Decide",
	"POST /v1/transactions/{id}": "Resolve",
	"GET /v1/votes/{name...}":    "Participate", "PUT /v1/votes/{name...}": "Save", "POST /v1/votes/{name...}": "Vote", "DELETE /v1/votes/{name...}": "Acknowledge",
	"GET /v1/health": "ListHealth", "POST /v1/messages/{name...}": "Send", "GET /v1/messages/{name...}": "Inbox", "DELETE /v1/sessions/{id}": "CloseSession",
	"POST /v1/answers/{name...}": "Save", "DELETE /v1/sessions": "EndSessions",
	"GET /v1/access": "ShowAccess", "PUT /v1/access/rules": "SetRule", "DELETE /v1/access/rules": "SetRule", "POST /v1/access/tokens": "CreateToken",
	"DELETE /v1/access/tokens": "RevokeTokens", "GET /v1/access/explain": "Explain", "PUT /v1/access/enforced": "Enforce", "GET /v1/access/strangers": "ListStrangers",
	"POST /v1/metrics/{name...}": "ObserveMetrics", "GET /v1/anomalies": "ListFindings",
	"GET /v1/cluster/history": "History", "GET /v1/waiting": "ListWaiting",
	"GET /v1/audit": "Audit", "GET /v1/limits": "Limits", "PUT /v1/limits": "SetLimits", "DELETE /v1/limits": "SetLimits", "GET /v1/openapi.json": "",
	"GET /v1/progress/{id}": "",
}
