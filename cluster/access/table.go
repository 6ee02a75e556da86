// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package access

import (
	"path"
	"strings"

	"google.golang.org/grpc/health/grpc_health_v1"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	words "github.com/hawserdb/hawser/internal/access"
)

// Row says what a call takes.
type Row struct {
	// Method is the full name of the gRPC method.
	Method string
	// Action names the call for people, such as "save-all".
	Action string
	// Role is needed for what the call is about; [words.None] for a call that is open to all.
	Role words.Role
	// Whole says that the role is needed for the whole cluster.
	Whole bool
	// On says for which agents the role is needed, and what else is.
	On string

	// some says for which agents the role will do if the call names none.
	some scope
	ask  func(*question, any)
}

// scope are agents of which one is enough.
type scope uint8

const (
	// ofNone is for a call that needs the role for all that it is about.
	ofNone scope = iota
	// ofNamespace are the agents of the call's namespace.
	ofNamespace
	// ofAll are those of all namespaces.
	ofAll
	// ofBelow are those below the prefix that the call names.
	ofBelow
)

func (r Row) forSome(s scope) Row {
	r.some = s
	return r
}

func (r *Row) isOpen() bool { return r.Role == words.None }

// on makes a row for a call that has requests of type R.
func on[R any](method string, role words.Role, about string, ask func(*question, R)) Row {
	return Row{Method: method, Action: actionOf(method), Role: role, On: about, ask: func(q *question, req any) {
		r, ok := req.(R)
		if !ok { // a defect, which must not open a door
			q.need(words.Admin+1, "", "")
			return
		}
		ask(q, r)
	}}
}

// whole makes a row for a call that is about the whole cluster.
func whole(method string, role words.Role, about string) Row {
	return Row{Method: method, Action: actionOf(method), Role: role, Whole: true, On: about, ask: func(q *question, _ any) { q.need(role, "", "") }}
}

// open makes a row for a call that needs no identity.
func open(method, about string) Row { return Row{Method: method, Action: actionOf(method), On: about} }

// actionOf returns "save-all" for ".../SaveAll".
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
	ofPrefix  = "all agents below the prefix"
	ofPart    = "some agents below the prefix; shows those that the caller may read"
	ofCluster = "the whole cluster"
	// ofClaim is judged by the state.
	ofClaim = "operate to end the claim of another identity (--force)"
)

// agentRow is for calls about one agent.
func agentRow[R interface{ GetAgent() *hawserv1.Agent }](method string, role words.Role) Row {
	return on(method, role, ofAgent, func(q *question, r R) { q.agent(role, r.GetAgent()) })
}

// prefixed is a request about the agents below a prefix.
type prefixed interface {
	GetNamespace() string
	GetPrefix() string
}

func prefixRow[R prefixed](method string, role words.Role) Row {
	return on(method, role, ofPrefix, func(q *question, r R) { q.within(role, r.GetNamespace(), r.GetPrefix()) })
}

// listRow is for calls that list or follow the agents below a prefix, or the one agent that they name. Their
// handlers keep to [Guard.Parts] or [Guard.Sees].
func listRow[R prefixed](method string) Row {
	return on(method, words.Read, ofPart, func(q *question, r R) {
		if one, ok := any(r).(interface{ GetName() string }); ok && one.GetName() != "" {
			q.agent(words.Read, &hawserv1.Agent{Namespace: r.GetNamespace(), Name: one.GetName()})
			return
		}
		q.partly(r.GetNamespace(), r.GetPrefix())
	}).forSome(ofBelow)
}

// Table has every call that a node takes from clients. A call that is not in it is refused.
var Table = []Row{
	on(hawserv1.State_Save_FullMethodName, words.Write, "the agent and those that get messages; read for what it is derived from; "+ofClaim, saves),
	on(hawserv1.State_SaveParts_FullMethodName, words.Write, "as for save", func(q *question, r *hawserv1.SavePartsRequest) {
		if r.GetSave() != nil {
			saves(q, r.GetSave())
		}
	}),
	on(hawserv1.State_SaveAll_FullMethodName, words.Write, "as for save, each agent by itself", func(q *question, r *hawserv1.SaveAllRequest) {
		for _, save := range r.GetSaves() {
			saves(q, save)
		}
	}),
	agentRow[*hawserv1.RestoreRequest](hawserv1.State_Restore_FullMethodName, words.Read),
	listRow[*hawserv1.AgentsRequest](hawserv1.State_Agents_FullMethodName),
	on(hawserv1.State_Namespaces_FullMethodName, words.Read, "any agent; shows the namespaces of the caller's rules", func(q *question, _ *hawserv1.NamespacesRequest) {
		q.somewhere(words.Read, "")
	}).forSome(ofAll),
	agentRow[*hawserv1.VersionsRequest](hawserv1.State_Versions_FullMethodName, words.Read),
	on(hawserv1.State_Heads_FullMethodName, words.Read, "each agent", func(q *question, r *hawserv1.HeadsRequest) {
		for _, agent := range r.GetAgents() {
			q.agent(words.Read, agent)
		}
	}),
	on(hawserv1.State_Show_FullMethodName, words.Read, ofAgent, func(q *question, r *hawserv1.ShowRequest) { q.look(r.GetAgent()) }),
	agentRow[*hawserv1.DeleteRequest](hawserv1.State_Delete_FullMethodName, words.Write),
	agentRow[*hawserv1.UndeleteRequest](hawserv1.State_Undelete_FullMethodName, words.Write),
	listRow[*hawserv1.DeletedAgentsRequest](hawserv1.State_DeletedAgents_FullMethodName),
	agentRow[*hawserv1.OutcomeRequest](hawserv1.State_Outcome_FullMethodName, words.Read),
	on(hawserv1.State_Rollback_FullMethodName, words.Write, "the agent; "+ofClaim, func(q *question, r *hawserv1.RollbackRequest) {
		q.agent(words.Write, r.GetAgent())
	}),
	on(hawserv1.State_Fork_FullMethodName, words.Write, "the new agent; read for its source", func(q *question, r *hawserv1.ForkRequest) {
		q.agent(words.Write, r.GetAgent())
		q.agent(words.Read, r.GetSource())
	}),
	agentRow[*hawserv1.PinRequest](hawserv1.State_Pin_FullMethodName, words.Write),
	agentRow[*hawserv1.RemoveVersionsRequest](hawserv1.State_RemoveVersions_FullMethodName, words.Write),
	whole(hawserv1.State_Impact_FullMethodName, words.Read, "the whole cluster: what was computed from a version may be anywhere"),
	prefixRow[*hawserv1.VerifyRequest](hawserv1.State_Verify_FullMethodName, words.Read),
	prefixRow[*hawserv1.SetRetentionRequest](hawserv1.State_SetRetention_FullMethodName, words.Operate),
	prefixRow[*hawserv1.RetentionRequest](hawserv1.State_Retention_FullMethodName, words.Read),

	on(hawserv1.Coordination_OpenLease_FullMethodName, words.Write, "any agent", func(q *question, _ *hawserv1.OpenLeaseRequest) { q.somewhere(words.Write, "") }).forSome(ofAll),
	on(hawserv1.Coordination_EndLease_FullMethodName, words.Write, "any agent; only whoever opened the lease", func(q *question, _ *hawserv1.EndLeaseRequest) {
		q.somewhere(words.Write, "")
	}).forSome(ofAll),
	on(hawserv1.Coordination_KeepAlive_FullMethodName, words.Write, "each agent that it reports on; only whoever opened the lease", keeps).forSome(ofAll),
	on(hawserv1.Coordination_Acquire_FullMethodName, words.Write, "the agent or lock; only whoever opened the lease", func(q *question, r *hawserv1.AcquireRequest) {
		q.agent(words.Write, r.GetResource().GetName())
	}),
	on(hawserv1.Coordination_Release_FullMethodName, words.Write, "the agent or lock; only whoever opened the lease", func(q *question, r *hawserv1.ReleaseRequest) {
		q.agent(words.Write, r.GetResource().GetName())
	}),
	on(hawserv1.Coordination_Observe_FullMethodName, words.Read, "the agent or lock", func(q *question, r *hawserv1.ObserveRequest) {
		q.look(r.GetResource().GetName())
	}),
	agentRow[*hawserv1.HandoverRequest](hawserv1.Coordination_Handover_FullMethodName, words.Write),
	agentRow[*hawserv1.UnclaimRequest](hawserv1.Coordination_Unclaim_FullMethodName, words.Operate),
	listRow[*hawserv1.HoldingsRequest](hawserv1.Coordination_Holdings_FullMethodName),
	prefixRow[*hawserv1.ClaimAnyRequest](hawserv1.Coordination_ClaimAny_FullMethodName, words.Write),

	on(hawserv1.Transactions_Transact_FullMethodName, words.Write, "each participant", func(q *question, r *hawserv1.TransactRequest) {
		q.somewhere(words.Write, inNamespace(r.GetId().GetNamespace()))
		for _, task := range r.GetParticipants() {
			q.agent(words.Write, task.GetAgent())
		}
	}),
	transactionRow[*hawserv1.DecideRequest](hawserv1.Transactions_Decide_FullMethodName, words.Write, "each participant"),
	agentRow[*hawserv1.ParticipateRequest](hawserv1.Transactions_Participate_FullMethodName, words.Read),
	agentRow[*hawserv1.VoteRequest](hawserv1.Transactions_Vote_FullMethodName, words.Write),
	agentRow[*hawserv1.AcknowledgeRequest](hawserv1.Transactions_Acknowledge_FullMethodName, words.Write),
	agentRow[*hawserv1.ResolveRequest](hawserv1.Transactions_Resolve_FullMethodName, words.Operate),
	transactionRow[*hawserv1.ForgetRequest](hawserv1.Transactions_Forget_FullMethodName, words.Operate, "each participant"),
	transactionRow[*hawserv1.ShowTransactionRequest](hawserv1.Transactions_ShowTransaction_FullMethodName, words.Read, "a participant; shows those that the caller may read"),
	on(hawserv1.Transactions_ListTransactions_FullMethodName, words.Read, "some agents of the namespace; shows those with a participant that the caller may read", func(q *question, r *hawserv1.ListTransactionsRequest) {
		q.partly(r.GetNamespace(), "")
	}).forSome(ofNamespace),

	on(hawserv1.Messages_OpenSession_FullMethodName, words.Write, "any agent of the namespace", func(q *question, r *hawserv1.OpenSessionRequest) {
		q.somewhere(words.Write, inNamespace(r.GetNamespace()))
	}).forSome(ofNamespace),
	on(hawserv1.Messages_CloseSession_FullMethodName, words.Write, "any agent of the namespace; only whoever opened the session, or an administrator", func(q *question, r *hawserv1.CloseSessionRequest) {
		q.somewhere(words.Write, inNamespace(r.GetNamespace()))
	}).forSome(ofNamespace),
	whole(hawserv1.Messages_EndSessions_FullMethodName, words.Admin, ofCluster),
	on(hawserv1.Messages_Send_FullMethodName, words.Write, "the agent that gets it, and the one that sends it", func(q *question, r *hawserv1.SendRequest) {
		q.agent(words.Write, r.GetAgent())
		if r.GetFrom() != "" {
			q.agent(words.Write, &hawserv1.Agent{Namespace: r.GetAgent().GetNamespace(), Name: r.GetFrom()})
		}
	}),
	agentRow[*hawserv1.InboxRequest](hawserv1.Messages_Inbox_FullMethodName, words.Read),
	agentRow[*hawserv1.ListMessagesRequest](hawserv1.Messages_ListMessages_FullMethodName, words.Read),
	agentRow[*hawserv1.DropMessageRequest](hawserv1.Messages_DropMessage_FullMethodName, words.Operate),

	on(hawserv1.Cuts_MakeCut_FullMethodName, words.Write, "the cut's name and each agent", func(q *question, r *hawserv1.MakeCutRequest) {
		q.agent(words.Write, r.GetName())
		if r.GetByPrefix() {
			q.within(words.Write, r.GetName().GetNamespace(), r.GetPrefix())
		}
		for _, name := range r.GetAgents() {
			q.agent(words.Write, &hawserv1.Agent{Namespace: r.GetName().GetNamespace(), Name: name})
		}
	}),
	on(hawserv1.Cuts_ListCuts_FullMethodName, words.Read, "some agents of the namespace; shows the cuts whose names the caller may read", func(q *question, r *hawserv1.ListCutsRequest) {
		q.partly(r.GetNamespace(), "")
	}).forSome(ofNamespace),
	cutRow[*hawserv1.ShowCutRequest](hawserv1.Cuts_ShowCut_FullMethodName, words.Read, "the cut's name; shows the agents that the caller may read"),
	cutRow[*hawserv1.PlanRollbackRequest](hawserv1.Cuts_PlanRollback_FullMethodName, words.Read, "the cut's name; shows the agents that the caller may read"),
	cutRow[*hawserv1.RollbackToRequest](hawserv1.Cuts_RollbackTo_FullMethodName, words.Operate, "the cut's name and each agent"),
	cutRow[*hawserv1.DeleteCutRequest](hawserv1.Cuts_DeleteCut_FullMethodName, words.Write, "the cut's name and each agent"),

	agentRow[*hawserv1.BeginEffectRequest](hawserv1.Effects_BeginEffect_FullMethodName, words.Write),
	agentRow[*hawserv1.FinishEffectRequest](hawserv1.Effects_FinishEffect_FullMethodName, words.Write),
	agentRow[*hawserv1.ResolveEffectRequest](hawserv1.Effects_ResolveEffect_FullMethodName, words.Operate),
	agentRow[*hawserv1.ForgetEffectsRequest](hawserv1.Effects_ForgetEffects_FullMethodName, words.Write),
	agentRow[*hawserv1.ListEffectsRequest](hawserv1.Effects_ListEffects_FullMethodName, words.Read),
	agentRow[*hawserv1.ShowEffectRequest](hawserv1.Effects_ShowEffect_FullMethodName, words.Read),

	listRow[*hawserv1.ListHealthRequest](hawserv1.Health_ListHealth_FullMethodName),
	listRow[*hawserv1.ListFindingsRequest](hawserv1.Health_ListFindings_FullMethodName),
	listRow[*hawserv1.ListWaitingRequest](hawserv1.Health_ListWaiting_FullMethodName),
	agentRow[*hawserv1.NoteRequest](hawserv1.Health_Note_FullMethodName, words.Write),
	agentRow[*hawserv1.ObserveMetricsRequest](hawserv1.Health_ObserveMetrics_FullMethodName, words.Write),
	agentRow[*hawserv1.UsualMetricsRequest](hawserv1.Health_UsualMetrics_FullMethodName, words.Read),
	listRow[*hawserv1.WatchRequest](hawserv1.Watch_Watch_FullMethodName),

	on(hawserv1.Archive_Export_FullMethodName, words.Operate, "all agents of the archive", func(q *question, r *hawserv1.ExportRequest) {
		if r.GetNamespace() == "" {
			q.need(words.Operate, "", "")
			return
		}
		q.within(words.Operate, r.GetNamespace(), r.GetPrefix())
	}),
	whole(hawserv1.Archive_Import_FullMethodName, words.Admin, ofCluster),
	whole(hawserv1.Archive_Continue_FullMethodName, words.Admin, ofCluster),

	open(hawserv1.Cluster_Status_FullMethodName, "open; without an identity it tells only how to reach the leader"),
	on(hawserv1.Cluster_Members_FullMethodName, words.Read, "any agent", func(q *question, _ *hawserv1.MembersRequest) { q.somewhere(words.Read, "") }).forSome(ofAll),
	whole(hawserv1.Cluster_Promote_FullMethodName, words.Admin, ofCluster),
	whole(hawserv1.Cluster_Remove_FullMethodName, words.Admin, ofCluster),
	whole(hawserv1.Cluster_TransferLeadership_FullMethodName, words.Admin, ofCluster),
	whole(hawserv1.Cluster_FinishUpgrade_FullMethodName, words.Admin, ofCluster),
	whole(hawserv1.Cluster_Compact_FullMethodName, words.Operate, ofCluster),
	whole(hawserv1.Cluster_Audit_FullMethodName, words.Admin, ofCluster),
	on(hawserv1.Cluster_History_FullMethodName, words.Read, "the agent that it names, else any agent; shows the agents that the caller may read", func(q *question, r *hawserv1.HistoryRequest) {
		if r.GetName() != "" {
			q.partly(r.GetNamespace(), r.GetName())
			return
		}
		q.somewhere(words.Read, "")
	}).forSome(ofAll),
	whole(hawserv1.Cluster_Trend_FullMethodName, words.Read, ofCluster),
	whole(hawserv1.Cluster_Limits_FullMethodName, words.Operate, ofCluster),
	whole(hawserv1.Cluster_SetLimits_FullMethodName, words.Admin, ofCluster),
	whole(hawserv1.Cluster_SetAudit_FullMethodName, words.Admin, ofCluster),

	whole(hawserv1.Access_CreateToken_FullMethodName, words.Admin, ofCluster),
	whole(hawserv1.Access_RevokeTokens_FullMethodName, words.Admin, ofCluster),
	whole(hawserv1.Access_SetRule_FullMethodName, words.Admin, ofCluster),
	on(hawserv1.Access_ShowAccess_FullMethodName, words.Admin, "the whole cluster; everybody may see the own identity", func(q *question, r *hawserv1.ShowAccessRequest) {
		if r.GetIdentity() != q.identity {
			q.need(words.Admin, "", "")
			q.advise(hawser.Suggest("hawser access list", []string{q.identity}).InText() + " shows your own roles")
		}
	}),
	on(hawserv1.Access_Explain_FullMethodName, words.Admin, "the whole cluster; everybody may ask about the own identity", func(q *question, r *hawserv1.ExplainRequest) {
		if r.GetIdentity() != "" && r.GetIdentity() != q.identity {
			q.need(words.Admin, "", "")
		}
	}),
	whole(hawserv1.Access_Enforce_FullMethodName, words.Admin, ofCluster),
	whole(hawserv1.Access_ListStrangers_FullMethodName, words.Admin, ofCluster),

	open(hawserv1.Calls_Exchange_FullMethodName, "open; each call in it is judged by itself"),

	open(grpc_health_v1.Health_Check_FullMethodName, "open, for probes"),
	open(grpc_health_v1.Health_List_FullMethodName, "open, for probes"),
	open(grpc_health_v1.Health_Watch_FullMethodName, "open, for probes"),
}

// rows finds a row by its method, and actions by its action.
var rows, actions = func() (byMethod, byAction map[string]*Row) {
	byMethod, byAction = make(map[string]*Row, len(Table)), make(map[string]*Row, len(Table))
	for i := range Table {
		byMethod[Table[i].Method] = &Table[i]
		if _, taken := byAction[Table[i].Action]; !taken { // probes come last
			byAction[Table[i].Action] = &Table[i]
		}
	}
	return byMethod, byAction
}()

func saves(q *question, r *hawserv1.SaveRequest) {
	q.agent(words.Write, r.GetAgent())
	for _, ref := range r.GetDerivedFrom() {
		q.agent(words.Read, ref.GetAgent())
	}
	for _, e := range r.GetEmit() {
		q.agent(words.Write, e.GetAgent())
	}
}

func keeps(q *question, r *hawserv1.KeepAliveRequest) {
	q.somewhere(words.Write, "")
	for _, f := range r.GetFollowed() {
		q.agent(words.Write, f.GetAgent())
	}
	for _, report := range r.GetReports() {
		q.agent(words.Write, report.GetAgent())
	}
}

// transactionRow is for calls that name a transaction: who takes part in it only the state tells.
func transactionRow[R interface {
	GetId() *hawserv1.TransactionID
}](method string, role words.Role, about string) Row {
	return on(method, role, about, func(q *question, r R) { q.somewhere(role, inNamespace(r.GetId().GetNamespace())) })
}

// cutRow is for calls that name a cut.
func cutRow[R interface{ GetName() *hawserv1.Agent }](method string, role words.Role, about string) Row {
	return on(method, role, about, func(q *question, r R) { q.agent(role, r.GetName()) })
}
