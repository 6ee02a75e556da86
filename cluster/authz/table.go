// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package authz

import (
	"path"
	"strings"

	"google.golang.org/grpc/health/grpc_health_v1"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/auth"
)

// Row specifies the permissions that a method requires.
type Row struct {
	// Method is the full name of the gRPC method.
	Method string
	// Action is the user-facing name of the call, such as "save-all".
	Action string
	// Role is the role that the caller needs for the objects that the call concerns, or [auth.None]
	// if any caller may make the call.
	Role auth.Role
	// Whole is set if the role is required for the whole cluster.
	Whole bool
	// On describes the agents for which the role is required, and any other requirements.
	On string

	// some applies to calls that name no agent. It selects a set of agents, and the caller needs
	// the required role for at least one agent in that set.
	some scope
	ask  func(*permissionCheck, any)
}

// scope selects a set of agents for a permission check. The check passes if the caller has the
// required role for at least one agent in the set.
type scope uint8

const (
	// ofNone means that the caller needs the required role for every agent that the call concerns.
	ofNone scope = iota
	// ofNamespace means that the caller needs the required role for at least one agent in the
	// call's namespace.
	ofNamespace
	// ofAll means that the caller needs the required role for at least one agent in any namespace.
	ofAll
	// ofBelow means that the caller needs the required role for at least one agent under the call's
	// prefix.
	ofBelow
)

func (r Row) forSome(s scope) Row {
	r.some = s
	return r
}

func (r *Row) isOpen() bool { return r.Role == auth.None }

// on returns a row of the access table for a method whose requests have type R.
func on[R any](method string, role auth.Role, about string, ask func(*permissionCheck, R)) Row {
	return Row{Method: method, Action: actionOf(method), Role: role, On: about, ask: func(q *permissionCheck, req any) {
		r, ok := req.(R)
		if !ok { // a wrong request type is a bug, so deny the call
			q.need(auth.Admin+1, "", "")
			return
		}
		ask(q, r)
	}}
}

// whole returns a row of the access table for a method that concerns the whole cluster.
func whole(method string, role auth.Role, about string) Row {
	return Row{Method: method, Action: actionOf(method), Role: role, Whole: true, On: about, ask: func(q *permissionCheck, _ any) { q.need(role, "", "") }}
}

// open returns a row of the access table for a method that needs no identity.
func open(method, about string) Row { return Row{Method: method, Action: actionOf(method), On: about} }

// actionOf returns the user-facing name of a gRPC method, such as "save-all" for ".../SaveAll".
func actionOf(method string) string {
	var b strings.Builder
	for i, r := range path.Base(method) {
		if 'A' <= r && r <= 'Z' {
			if i > 0 {
				b.WriteByte('-')
			}
			r += 'a' - 'A'
		}
		b.WriteRune(r)
	}
	return b.String()
}

const (
	ofAgent   = "the agent"
	ofPrefix  = "all agents under the prefix"
	ofPart    = "some agents under the prefix; shows the agents that the caller may read"
	ofCluster = "the whole cluster"
	// ofClaim describes the additional role that a forced write needs. [Guard.checkState] enforces
	// this requirement.
	ofClaim = "operate to end the claim of another identity (--force)"
)

// agentRow returns a row of the access table for a method that concerns one agent.
func agentRow[R interface{ GetAgent() *hawserv1.Agent }](method string, role auth.Role) Row {
	return on(method, role, ofAgent, func(q *permissionCheck, r R) { q.agent(role, r.GetAgent()) })
}

// prefixed is a request about the agents below a prefix.
type prefixed interface {
	GetNamespace() string
	GetPrefix() string
}

func prefixRow[R prefixed](method string, role auth.Role) Row {
	return on(method, role, ofPrefix, func(q *permissionCheck, r R) { q.within(role, r.GetNamespace(), r.GetPrefix()) })
}

// listRow returns a row of the access table for a method that lists or watches the agents under a
// prefix, or one named agent. The method's handler must filter its results by [Guard.Parts] or
// [Guard.Sees].
func listRow[R prefixed](method string) Row {
	return on(method, auth.Read, ofPart, func(q *permissionCheck, r R) {
		if one, ok := any(r).(interface{ GetName() string }); ok && one.GetName() != "" {
			q.agent(auth.Read, &hawserv1.Agent{Namespace: r.GetNamespace(), Name: one.GetName()})
			return
		}
		q.partly(r.GetNamespace(), r.GetPrefix())
	}).forSome(ofBelow)
}

// Table lists every method that a node accepts from clients. Any other method is rejected.
var Table = []Row{
	on(hawserv1.State_Save_FullMethodName, auth.Write, "the agent and the recipients of its messages; read for the agents that it is derived from, or that must be missing; "+ofClaim, checkSave),
	on(hawserv1.State_SaveParts_FullMethodName, auth.Write, "as for save", func(q *permissionCheck, r *hawserv1.SavePartsRequest) {
		if r.GetSave() != nil {
			checkSave(q, r.GetSave())
		}
	}),
	on(hawserv1.State_SaveAll_FullMethodName, auth.Write, "as for save, checked for each agent", func(q *permissionCheck, r *hawserv1.SaveAllRequest) {
		for _, save := range r.GetSaves() {
			checkSave(q, save)
		}
	}),
	on(hawserv1.State_Restore_FullMethodName, auth.Read, ofAgent, func(q *permissionCheck, r *hawserv1.RestoreRequest) {
		q.agent(roleToRead(r.GetDeleted()), r.GetAgent())
	}),
	listRow[*hawserv1.AgentsRequest](hawserv1.State_Agents_FullMethodName),
	listRow[*hawserv1.FindAgentsRequest](hawserv1.State_FindAgents_FullMethodName),
	on(hawserv1.State_Namespaces_FullMethodName, auth.Read, "any agent; shows the namespaces of the caller's rules", func(q *permissionCheck, _ *hawserv1.NamespacesRequest) {
		q.somewhere(auth.Read, "")
	}).forSome(ofAll),
	on(hawserv1.State_Versions_FullMethodName, auth.Read, ofAgent, func(q *permissionCheck, r *hawserv1.VersionsRequest) {
		q.agent(roleToRead(r.GetDeleted()), r.GetAgent())
	}),
	on(hawserv1.State_Heads_FullMethodName, auth.Read, "each agent", func(q *permissionCheck, r *hawserv1.HeadsRequest) {
		for _, agent := range r.GetAgents() {
			q.agent(auth.Read, agent)
		}
	}),
	on(hawserv1.State_Show_FullMethodName, auth.Read, ofAgent, func(q *permissionCheck, r *hawserv1.ShowRequest) { q.readBeforeWrite(r.GetAgent()) }),
	agentRow[*hawserv1.DeleteRequest](hawserv1.State_Delete_FullMethodName, auth.Write),
	agentRow[*hawserv1.UndeleteRequest](hawserv1.State_Undelete_FullMethodName, auth.Write),
	listRow[*hawserv1.DeletedAgentsRequest](hawserv1.State_DeletedAgents_FullMethodName),
	agentRow[*hawserv1.OutcomeRequest](hawserv1.State_Outcome_FullMethodName, auth.Read),
	on(hawserv1.State_Rollback_FullMethodName, auth.Write, "the agent; "+ofClaim, func(q *permissionCheck, r *hawserv1.RollbackRequest) {
		q.agent(auth.Write, r.GetAgent())
	}),
	on(hawserv1.State_Fork_FullMethodName, auth.Write, "the new agent; read for its source", func(q *permissionCheck, r *hawserv1.ForkRequest) {
		q.agent(auth.Write, r.GetAgent())
		q.agent(auth.Read, r.GetSource())
	}),
	agentRow[*hawserv1.PinRequest](hawserv1.State_Pin_FullMethodName, auth.Write),
	agentRow[*hawserv1.RemoveVersionsRequest](hawserv1.State_RemoveVersions_FullMethodName, auth.Write),
	whole(hawserv1.State_Impact_FullMethodName, auth.Read, "the whole cluster, because any agent may be derived from a version"),
	prefixRow[*hawserv1.VerifyRequest](hawserv1.State_Verify_FullMethodName, auth.Read),
	prefixRow[*hawserv1.SetRetentionRequest](hawserv1.State_SetRetention_FullMethodName, auth.Operate),
	prefixRow[*hawserv1.RetentionRequest](hawserv1.State_Retention_FullMethodName, auth.Read),
	whole(hawserv1.State_ResumeRetention_FullMethodName, auth.Operate, ofCluster),

	on(hawserv1.Coordination_OpenLease_FullMethodName, auth.Write, "any agent", func(q *permissionCheck, _ *hawserv1.OpenLeaseRequest) { q.somewhere(auth.Write, "") }).forSome(ofAll),
	on(hawserv1.Coordination_EndLease_FullMethodName, auth.Write, "any agent; only the identity that opened the lease", func(q *permissionCheck, _ *hawserv1.EndLeaseRequest) {
		q.somewhere(auth.Write, "")
	}).forSome(ofAll),
	on(hawserv1.Coordination_KeepAlive_FullMethodName, auth.Write, "each agent that the call reports on; only the identity that opened the lease", checkKeepAlive).forSome(ofAll),
	on(hawserv1.Coordination_Acquire_FullMethodName, auth.Write, "the agent or lock; only the identity that opened the lease", func(q *permissionCheck, r *hawserv1.AcquireRequest) {
		q.agent(auth.Write, r.GetResource().GetName())
	}),
	on(hawserv1.Coordination_Release_FullMethodName, auth.Write, "the agent or lock; only the identity that opened the lease", func(q *permissionCheck, r *hawserv1.ReleaseRequest) {
		q.agent(auth.Write, r.GetResource().GetName())
	}),
	on(hawserv1.Coordination_Observe_FullMethodName, auth.Read, "the agent or lock", func(q *permissionCheck, r *hawserv1.ObserveRequest) {
		q.readBeforeWrite(r.GetResource().GetName())
	}),
	agentRow[*hawserv1.HandoverRequest](hawserv1.Coordination_Handover_FullMethodName, auth.Write),
	agentRow[*hawserv1.UnclaimRequest](hawserv1.Coordination_Unclaim_FullMethodName, auth.Operate),
	listRow[*hawserv1.HoldingsRequest](hawserv1.Coordination_Holdings_FullMethodName),
	prefixRow[*hawserv1.ClaimAnyRequest](hawserv1.Coordination_ClaimAny_FullMethodName, auth.Write),

	prefixRow[*hawserv1.ClaimDueRequest](hawserv1.Queues_ClaimDue_FullMethodName, auth.Write),
	on(hawserv1.Queues_Postpone_FullMethodName, auth.Write, "the agent, and the agent whose inbox it waits for", func(q *permissionCheck, r *hawserv1.PostponeRequest) {
		q.agent(auth.Write, r.GetAgent())
		if r.GetInbox() != nil {
			q.agent(auth.Write, &hawserv1.Agent{Namespace: r.GetAgent().GetNamespace(), Name: r.GetInbox().GetAgent()})
		}
	}),
	prefixRow[*hawserv1.AdmitRequest](hawserv1.Queues_Admit_FullMethodName, auth.Write),
	listRow[*hawserv1.ListQueuesRequest](hawserv1.Queues_ListQueues_FullMethodName),
	prefixRow[*hawserv1.UnserveRequest](hawserv1.Queues_Unserve_FullMethodName, auth.Operate),
	on(hawserv1.Transactions_Transact_FullMethodName, auth.Write, "each participant, and the agent of its step", func(q *permissionCheck, r *hawserv1.TransactRequest) {
		q.somewhere(auth.Write, inNamespace(r.GetId().GetNamespace()))
		for _, task := range r.GetParticipants() {
			q.agent(auth.Write, task.GetAgent())
		}
		if step := r.GetStep(); step != nil {
			q.agent(auth.Write, step.GetAgent())
		}
	}),
	transactionRow[*hawserv1.DecideRequest](hawserv1.Transactions_Decide_FullMethodName, auth.Write, "each participant"),
	on(hawserv1.Transactions_ExchangeVotes_FullMethodName, auth.Write, "each agent, and all agents under each prefix, for which the call votes", func(q *permissionCheck, r *hawserv1.ExchangeVotesRequest) {
		q.somewhere(auth.Write, inNamespace(r.GetNamespace())) // the handler calls [Guard.CheckWrite]
	}).forSome(ofNamespace),
	agentRow[*hawserv1.ParticipateRequest](hawserv1.Transactions_Participate_FullMethodName, auth.Read),
	agentRow[*hawserv1.VoteRequest](hawserv1.Transactions_Vote_FullMethodName, auth.Write),
	agentRow[*hawserv1.AcknowledgeRequest](hawserv1.Transactions_Acknowledge_FullMethodName, auth.Write),
	agentRow[*hawserv1.ResolveRequest](hawserv1.Transactions_Resolve_FullMethodName, auth.Operate),
	transactionRow[*hawserv1.ForgetRequest](hawserv1.Transactions_Forget_FullMethodName, auth.Operate, "each participant"),
	transactionRow[*hawserv1.ShowTransactionRequest](hawserv1.Transactions_ShowTransaction_FullMethodName, auth.Read, "a participant; shows the participants that the caller may read"),
	on(hawserv1.Transactions_ListTransactions_FullMethodName, auth.Read, "some agents of the namespace; shows the transactions with a participant that the caller may read", func(q *permissionCheck, r *hawserv1.ListTransactionsRequest) {
		q.partly(r.GetNamespace(), "")
	}).forSome(ofNamespace),
	agentRow[*hawserv1.ReportFailureRequest](hawserv1.Transactions_ReportFailure_FullMethodName, auth.Write),
	on(hawserv1.Transactions_ListDecisions_FullMethodName, auth.Read, "the agent, or some agents of the namespace; shows the transactions with a participant that the caller may read", func(q *permissionCheck, r *hawserv1.ListDecisionsRequest) {
		q.partly(r.GetNamespace(), "")
		if r.GetAgent() != "" {
			q.agent(auth.Read, &hawserv1.Agent{Namespace: r.GetNamespace(), Name: r.GetAgent()})
		}
	}).forSome(ofNamespace),
	namespaceRow[*hawserv1.ShowTransactionLogRequest](hawserv1.Transactions_ShowTransactionLog_FullMethodName, auth.Read),
	namespaceRow[*hawserv1.SetTransactionLogRequest](hawserv1.Transactions_SetTransactionLog_FullMethodName, auth.Operate),
	namespaceRow[*hawserv1.ListUndoneRequest](hawserv1.Transactions_ListUndone_FullMethodName, auth.Read),
	namespaceRow[*hawserv1.AcknowledgeUndoRequest](hawserv1.Transactions_AcknowledgeUndo_FullMethodName, auth.Operate),
	namespaceRow[*hawserv1.PermitCommitRequest](hawserv1.Transactions_PermitCommit_FullMethodName, auth.Operate),

	on(hawserv1.Messages_OpenSession_FullMethodName, auth.Write, "any agent of the namespace", func(q *permissionCheck, r *hawserv1.OpenSessionRequest) {
		q.somewhere(auth.Write, inNamespace(r.GetNamespace()))
	}).forSome(ofNamespace),
	on(hawserv1.Messages_CloseSession_FullMethodName, auth.Write, "any agent of the namespace; only the identity that opened the session, or an administrator", func(q *permissionCheck, r *hawserv1.CloseSessionRequest) {
		q.somewhere(auth.Write, inNamespace(r.GetNamespace()))
	}).forSome(ofNamespace),
	whole(hawserv1.Messages_EndSessions_FullMethodName, auth.Admin, ofCluster),
	on(hawserv1.Messages_Send_FullMethodName, auth.Write, "the recipient and the sender", func(q *permissionCheck, r *hawserv1.SendRequest) {
		q.agent(auth.Write, r.GetAgent())
		if r.GetFrom() != "" {
			q.agent(auth.Write, &hawserv1.Agent{Namespace: r.GetAgent().GetNamespace(), Name: r.GetFrom()})
		}
	}),
	agentRow[*hawserv1.InboxRequest](hawserv1.Messages_Inbox_FullMethodName, auth.Read),
	agentRow[*hawserv1.ListMessagesRequest](hawserv1.Messages_ListMessages_FullMethodName, auth.Read),
	listRow[*hawserv1.ListUnstartedRequest](hawserv1.Messages_ListUnstarted_FullMethodName),
	agentRow[*hawserv1.DropMessageRequest](hawserv1.Messages_DropMessage_FullMethodName, auth.Operate),

	agentRow[*hawserv1.AppendStreamRequest](hawserv1.Streams_AppendStream_FullMethodName, auth.Write),
	agentRow[*hawserv1.FollowStreamRequest](hawserv1.Streams_FollowStream_FullMethodName, auth.Read),
	agentRow[*hawserv1.SignStreamRequest](hawserv1.Streams_SignStream_FullMethodName, auth.Read),

	on(hawserv1.Cuts_MakeCut_FullMethodName, auth.Write, "the cut's name and each agent", func(q *permissionCheck, r *hawserv1.MakeCutRequest) {
		q.agent(auth.Write, r.GetName())
		if r.GetByPrefix() {
			q.within(auth.Write, r.GetName().GetNamespace(), r.GetPrefix())
		}
		for _, name := range r.GetAgents() {
			q.agent(auth.Write, &hawserv1.Agent{Namespace: r.GetName().GetNamespace(), Name: name})
		}
	}),
	on(hawserv1.Cuts_ListCuts_FullMethodName, auth.Read, "some agents of the namespace; shows the cuts whose names the caller may read", func(q *permissionCheck, r *hawserv1.ListCutsRequest) {
		q.partly(r.GetNamespace(), "")
	}).forSome(ofNamespace),
	cutRow[*hawserv1.ShowCutRequest](hawserv1.Cuts_ShowCut_FullMethodName, auth.Read, "the cut's name; shows the agents that the caller may read"),
	cutRow[*hawserv1.PlanRollbackRequest](hawserv1.Cuts_PlanRollback_FullMethodName, auth.Read, "the cut's name; shows the agents that the caller may read"),
	cutRow[*hawserv1.RollbackToRequest](hawserv1.Cuts_RollbackTo_FullMethodName, auth.Operate, "the cut's name and each agent"),
	cutRow[*hawserv1.DeleteCutRequest](hawserv1.Cuts_DeleteCut_FullMethodName, auth.Write, "the cut's name and each agent"),

	agentRow[*hawserv1.BeginEffectRequest](hawserv1.Effects_BeginEffect_FullMethodName, auth.Write),
	agentRow[*hawserv1.FinishEffectRequest](hawserv1.Effects_FinishEffect_FullMethodName, auth.Write),
	agentRow[*hawserv1.ResolveEffectRequest](hawserv1.Effects_ResolveEffect_FullMethodName, auth.Operate),
	agentRow[*hawserv1.ForgetEffectsRequest](hawserv1.Effects_ForgetEffects_FullMethodName, auth.Write),
	agentRow[*hawserv1.RestoreJournalRequest](hawserv1.Effects_RestoreJournal_FullMethodName, auth.Write),
	agentRow[*hawserv1.ListEffectsRequest](hawserv1.Effects_ListEffects_FullMethodName, auth.Read),
	agentRow[*hawserv1.ShowEffectRequest](hawserv1.Effects_ShowEffect_FullMethodName, auth.Read),

	listRow[*hawserv1.ListHealthRequest](hawserv1.Health_ListHealth_FullMethodName),
	listRow[*hawserv1.ListFindingsRequest](hawserv1.Health_ListFindings_FullMethodName),
	listRow[*hawserv1.ListWaitingRequest](hawserv1.Health_ListWaiting_FullMethodName),
	agentRow[*hawserv1.NoteRequest](hawserv1.Health_Note_FullMethodName, auth.Write),
	agentRow[*hawserv1.ReportStepErrorRequest](hawserv1.Health_ReportStepError_FullMethodName, auth.Write),
	agentRow[*hawserv1.ObserveMetricsRequest](hawserv1.Health_ObserveMetrics_FullMethodName, auth.Write),
	agentRow[*hawserv1.UsualMetricsRequest](hawserv1.Health_UsualMetrics_FullMethodName, auth.Read),
	listRow[*hawserv1.WatchRequest](hawserv1.Watch_Watch_FullMethodName),

	on(hawserv1.Archive_Export_FullMethodName, auth.Operate, "all agents of the archive", func(q *permissionCheck, r *hawserv1.ExportRequest) {
		if r.GetNamespace() == "" {
			q.need(auth.Operate, "", "")
			return
		}
		q.within(auth.Operate, r.GetNamespace(), r.GetPrefix())
	}),
	whole(hawserv1.Archive_Import_FullMethodName, auth.Admin, ofCluster),
	whole(hawserv1.Archive_Continue_FullMethodName, auth.Admin, ofCluster),

	open(hawserv1.Cluster_Status_FullMethodName, "open; an unauthenticated caller sees only how to reach the leader"),
	on(hawserv1.Cluster_Members_FullMethodName, auth.Read, "any agent", func(q *permissionCheck, _ *hawserv1.MembersRequest) { q.somewhere(auth.Read, "") }).forSome(ofAll),
	whole(hawserv1.Cluster_Promote_FullMethodName, auth.Admin, ofCluster),
	whole(hawserv1.Cluster_Remove_FullMethodName, auth.Admin, ofCluster),
	whole(hawserv1.Cluster_TransferLeadership_FullMethodName, auth.Admin, ofCluster),
	whole(hawserv1.Cluster_FinishUpgrade_FullMethodName, auth.Admin, ofCluster),
	whole(hawserv1.Cluster_Compact_FullMethodName, auth.Operate, ofCluster),
	whole(hawserv1.Cluster_AdvanceClock_FullMethodName, auth.Admin, ofCluster),
	whole(hawserv1.Cluster_Audit_FullMethodName, auth.Admin, ofCluster),
	on(hawserv1.Cluster_History_FullMethodName, auth.Read, "the agent in the request, otherwise any agent; shows the agents that the caller may read", func(q *permissionCheck, r *hawserv1.HistoryRequest) {
		if r.GetName() != "" {
			q.partly(r.GetNamespace(), r.GetName())
			return
		}
		q.somewhere(auth.Read, "")
	}).forSome(ofAll),
	whole(hawserv1.Cluster_Trend_FullMethodName, auth.Read, ofCluster),
	on(hawserv1.Cluster_BackupLocation_FullMethodName, auth.Write, "any agent", func(q *permissionCheck, _ *hawserv1.BackupLocationRequest) {
		q.somewhere(auth.Write, "")
	}).forSome(ofAll),
	whole(hawserv1.Cluster_Limits_FullMethodName, auth.Operate, ofCluster),
	whole(hawserv1.Cluster_SetLimits_FullMethodName, auth.Admin, ofCluster),
	whole(hawserv1.Cluster_SetAudit_FullMethodName, auth.Admin, ofCluster),

	whole(hawserv1.Access_CreateToken_FullMethodName, auth.Admin, ofCluster),
	whole(hawserv1.Access_RevokeTokens_FullMethodName, auth.Admin, ofCluster),
	whole(hawserv1.Access_SetRule_FullMethodName, auth.Admin, ofCluster),
	on(hawserv1.Access_ShowAccess_FullMethodName, auth.Admin, "the whole cluster; any caller may see its own identity", func(q *permissionCheck, r *hawserv1.ShowAccessRequest) {
		if r.GetIdentity() != q.identity {
			q.need(auth.Admin, "", "")
			q.advise(hawser.Suggest("hawser access list", []string{q.identity}).InText() + " shows your own roles")
		}
	}),
	on(hawserv1.Access_Explain_FullMethodName, auth.Admin, "the whole cluster; any caller may ask about its own identity", func(q *permissionCheck, r *hawserv1.ExplainRequest) {
		if r.GetIdentity() != "" && r.GetIdentity() != q.identity {
			q.need(auth.Admin, "", "")
		}
	}),
	whole(hawserv1.Access_Enforce_FullMethodName, auth.Admin, ofCluster),
	whole(hawserv1.Access_ListStrangers_FullMethodName, auth.Admin, ofCluster),

	open(hawserv1.Calls_Exchange_FullMethodName, "open; each call on the stream is authorized separately"),

	open(grpc_health_v1.Health_Check_FullMethodName, "open, for probes"),
	open(grpc_health_v1.Health_List_FullMethodName, "open, for probes"),
	open(grpc_health_v1.Health_Watch_FullMethodName, "open, for probes"),
}

// rows and actions index Table by method and by action.
var rows, actions = func() (byMethod, byAction map[string]*Row) {
	byMethod, byAction = make(map[string]*Row, len(Table)), make(map[string]*Row, len(Table))
	for i := range Table {
		byMethod[Table[i].Method] = &Table[i]
		if _, taken := byAction[Table[i].Action]; !taken { // keep the first row for each name; the health probes, which come last, reuse names
			byAction[Table[i].Action] = &Table[i]
		}
	}
	return byMethod, byAction
}()

func checkSave(q *permissionCheck, r *hawserv1.SaveRequest) {
	q.agent(auth.Write, r.GetAgent())
	for _, ref := range r.GetDerivedFrom() {
		q.agent(auth.Read, ref.GetAgent())
	}
	for _, name := range r.GetIfMissing() {
		q.agent(auth.Read, &hawserv1.Agent{Namespace: r.GetAgent().GetNamespace(), Name: name})
	}
	for _, e := range r.GetEmit() {
		q.agent(auth.Write, e.GetAgent())
	}
}

func checkKeepAlive(q *permissionCheck, r *hawserv1.KeepAliveRequest) {
	q.somewhere(auth.Write, "")
	for _, f := range r.GetFollowed() {
		q.agent(auth.Write, f.GetAgent())
	}
	for _, report := range r.GetReports() {
		q.agent(auth.Write, report.GetAgent())
	}
}

// namespaceRow returns a row of the access table for a method that needs a role for a whole namespace.
func namespaceRow[R interface{ GetNamespace() string }](method string, role auth.Role) Row {
	return on(method, role, "the namespace", func(q *permissionCheck, r R) { q.within(role, r.GetNamespace(), "") })
}

// transactionRow returns a row of the access table for a method that names a transaction. The Guard
// checks the transaction's participants later, against the state.
func transactionRow[R interface {
	GetId() *hawserv1.TransactionID
}](method string, role auth.Role, about string) Row {
	return on(method, role, about, func(q *permissionCheck, r R) { q.somewhere(role, inNamespace(r.GetId().GetNamespace())) })
}

// cutRow returns a row of the access table for a method that names a cut.
func cutRow[R interface{ GetName() *hawserv1.Agent }](method string, role auth.Role, about string) Row {
	return on(method, role, about, func(q *permissionCheck, r R) { q.agent(role, r.GetName()) })
}

// roleToRead returns the role that reads an agent. Only a caller that could undelete a deleted agent may read it.
func roleToRead(isDeleted bool) auth.Role {
	if isDeleted {
		return auth.Write
	}
	return auth.Read
}
