// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/cluster/authz"
	"github.com/hawserdb/hawser/gateway"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/auth"
	"github.com/hawserdb/hawser/internal/rpc/wire"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// bearer sends a token with every call.
type bearer string

// GetRequestMetadata implements credentials.PerRPCCredentials.
func (b bearer) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{"authorization": "Bearer " + string(b)}, nil
}

// RequireTransportSecurity implements credentials.PerRPCCredentials.
func (bearer) RequireTransportSecurity() bool { return false }

// as returns a client of node i that uses token.
func as(t *testing.T, c *hawsertest.Cluster, i int, token string) *client.Client {
	t.Helper()
	cfg := client.Config{Endpoints: []string{c.Endpoint(i)}, OnlyEndpoints: true}
	if token != "" {
		cfg.DialOptions = []grpc.DialOption{grpc.WithPerRPCCredentials(bearer(token))}
	}
	conn, err := simtest.Client(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// guarded enables access control and returns the administrator's token.
func guarded(t *testing.T, c *hawsertest.Cluster) string {
	t.Helper()
	var token string
	c.Eventually("the cluster knows tokens", func() (err error) {
		token, _, err = c.Client().Access().CreateAdminToken(t.Context(), "root", 0)
		return err
	})
	if err := c.Client().Access().Enforce(t.Context(), true); !errors.Is(err, hawser.ErrUnauthenticated) {
		t.Fatalf("switched on by somebody unknown: %v", err)
	}
	if err := as(t, c, 0, token).Access().Enforce(t.Context(), true); err != nil {
		t.Fatal(err)
	}
	return token
}

// identity creates a token for an identity with one rule.
func identity(t *testing.T, admin *client.Client, rule client.AccessRule) string {
	t.Helper()
	token, _, err := admin.Access().CreateToken(t.Context(), rule.Identity, 0)
	if err == nil {
		err = admin.Access().Grant(t.Context(), rule)
	}
	if err != nil {
		t.Fatal(err)
	}
	return token
}

// Claim: a token and its role are valid at every node as soon as one node has created them.
func TestAccess_NewTokensAreValidEverywhere(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 3)
		admin := as(t, c, 0, guarded(t, c))
		for i := range 15 {
			token := identity(t, admin, client.AccessRule{Identity: fmt.Sprint("agent-", i), Role: "write", Namespace: "default"})
			if _, err := as(t, c, i%3, token).Agent("a").Save(t.Context(), []byte("x"), client.Overwrite()); err != nil {
				t.Errorf("at node %d: %v", i%3, err)
			}
		}
	})
}

// Claim: every call requires the role that the access table specifies, for every caller. A call
// that has no row in that table would be refused. Method: call each method of the service
// descriptors on a real node, with default/crew/a in every name field. The callers are an anonymous
// caller, an identity with rights to other agents, and one identity per role.
func TestAccess_EveryCallNeedsItsRole(t *testing.T) {
	c := hawsertest.StartCluster(t, 1, simtest.Alone)
	root := guarded(t, c)
	admin := as(t, c, 0, root)
	tokens := map[string]string{"nobody": "", "admin": root}
	for _, role := range []string{"read", "write", "operate"} {
		tokens[role] = identity(t, admin, client.AccessRule{Identity: role, Role: role, Namespace: "default", Prefix: "crew"})
	}
	tokens["other"] = identity(t, admin, client.AccessRule{Identity: "other", Role: "operate", Namespace: "other"})
	table := map[string]authz.Row{}
	for _, row := range authz.Table {
		table[row.Method] = row
	}
	conn, err := grpc.NewClient(c.Endpoint(0), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	calls := 0
	protoregistry.GlobalFiles.RangeFilesByPackage("hawser.v1", func(file protoreflect.FileDescriptor) bool {
		for i := range file.Services().Len() {
			methods := file.Services().Get(i).Methods()
			for k := range methods.Len() {
				m := methods.Get(k)
				name := fmt.Sprintf("/%s/%s", m.Parent().FullName(), m.Name())
				row, ok := table[name]
				if !ok {
					t.Errorf("%s has no row in cluster/authz/table.go", name)
					continue
				}
				for who, token := range tokens {
					calls++
					ctx := t.Context()
					if token != "" {
						ctx = metadata.AppendToOutgoingContext(ctx, "authorization", "Bearer "+token)
					}
					want := allowed(row, who)
					if err := try(ctx, conn, m, name); isRefused(err) == want {
						t.Errorf("%s by %s: %v, want allowed: %v", name, who, err, want)
					}
				}
			}
		}
		return true
	})
	if calls < 6*60 {
		t.Errorf("only %d calls were tried", calls)
	}
}

func allowed(row authz.Row, who string) bool {
	if row.Role == auth.None || who == "admin" {
		return true
	}
	role, err := auth.ParseRole(who)
	if who == "other" { // any identity that has at least one rule may make these calls
		return strings.HasPrefix(row.On, "any agent") && !strings.Contains(row.On, "namespace;") && !strings.HasSuffix(row.On, "namespace")
	}
	return err == nil && !row.Whole && row.On != "the namespace" && role >= row.Role
}

func isRefused(err error) bool {
	return errors.Is(err, hawser.ErrUnauthenticated) || errors.Is(err, hawser.ErrPermissionDenied)
}

// try makes a call and returns the error of its first response.
func try(ctx context.Context, conn *grpc.ClientConn, m protoreflect.MethodDescriptor, name string) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	req, resp := dynamicpb.NewMessage(m.Input()), dynamicpb.NewMessage(m.Output())
	fill(req, 0)
	if !m.IsStreamingClient() && !m.IsStreamingServer() {
		return wire.FromStatus(conn.Invoke(ctx, name, req, resp))
	}
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}, name)
	if err != nil {
		return wire.FromStatus(err)
	}
	_ = stream.SendMsg(req) // the response carries the cause of a failure
	_ = stream.CloseSend()
	return wire.FromStatus(stream.RecvMsg(resp))
}

// fill sets every field of a request, so that it names default/crew/a and no other agent.
func fill(m protoreflect.Message, depth int) {
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		switch name := string(f.Name()); {
		case f.IsMap(), f.ContainingOneof() != nil && !f.HasOptionalKeyword() && f.ContainingOneof().Fields().Get(0) != f, depth > 4:
		case name == "namespace":
			m.Set(f, protoreflect.ValueOfString("default"))
		case name == "prefix", name == "name" && f.Kind() == protoreflect.StringKind, name == "from", name == "agents" && f.Kind() == protoreflect.StringKind:
			setString(m, f, "crew/a")
		case f.FullName() == "hawser.v1.InboxNeed.agent":
			setString(m, f, "crew/b")
		case f.Kind() == protoreflect.MessageKind && f.IsList():
			v := m.Mutable(f).List()
			fill(v.AppendMutable().Message(), depth+1)
		case f.Kind() == protoreflect.MessageKind:
			fill(m.Mutable(f).Message(), depth+1)
		case name == "identity", name == "action":
			setString(m, f, map[string]string{"identity": "somebody", "action": "save"}[name])
		case name == "on":
			m.Set(f, protoreflect.ValueOfBool(true))
		}
	}
}

func setString(m protoreflect.Message, f protoreflect.FieldDescriptor, s string) {
	if f.IsList() {
		m.Mutable(f).List().Append(protoreflect.ValueOfString(s))
		return
	}
	m.Set(f, protoreflect.ValueOfString(s))
}

// Claim: each agent that a call names is authorized separately. One agent without permission fails
// the whole call, and nothing changes. Method: calls on several agents, only one of which is the
// caller's.
func TestAccess_InnerOperationsAreCheckedSeparately(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 3)
		admin := as(t, c, 0, guarded(t, c))
		token := identity(t, admin, client.AccessRule{Identity: "ci", Role: "operate", Namespace: "default", Prefix: "crew"})
		for _, name := range []string{"crew/a", "crew2/a"} {
			if _, err := admin.Agent(name).Save(t.Context(), []byte(name)); err != nil {
				t.Fatal(err)
			}
		}
		conn, err := simtest.Conn(c.Endpoint((c.Leader()+1)%3), grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithPerRPCCredentials(bearer(token)))
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = conn.Close() }()
		own, foreign := &hawserv1.Agent{Namespace: "default", Name: "crew/a"}, &hawserv1.Agent{Namespace: "default", Name: "crew2/a"}
		id := func() *hawserv1.RequestID { n := hawser.NewNonce(); return &hawserv1.RequestID{Nonce: n[:]} }
		save := func(a *hawserv1.Agent) *hawserv1.SaveRequest { return &hawserv1.SaveRequest{Agent: a, Request: id()} }
		state, cuts := hawserv1.NewStateClient(conn), hawserv1.NewCutsClient(conn)
		for name, call := range map[string]func() (proto.Message, error){
			"save all": func() (proto.Message, error) {
				return state.SaveAll(t.Context(), &hawserv1.SaveAllRequest{Saves: []*hawserv1.SaveRequest{save(own), save(foreign)}})
			},
			"message with a save": func() (proto.Message, error) {
				r := save(own)
				r.Emit = []*hawserv1.Emission{{Agent: foreign}}
				return state.Save(t.Context(), r)
			},
			"derived from": func() (proto.Message, error) {
				r := save(own)
				r.DerivedFrom = []*hawserv1.VersionRef{{Agent: foreign, Number: 1}}
				return state.Save(t.Context(), r)
			},
			"fork": func() (proto.Message, error) {
				return state.Fork(t.Context(), &hawserv1.ForkRequest{Agent: &hawserv1.Agent{Namespace: "default", Name: "crew/b"}, Request: id(), Source: foreign})
			},
			"heads": func() (proto.Message, error) {
				return state.Heads(t.Context(), &hawserv1.HeadsRequest{Agents: []*hawserv1.Agent{own, foreign}})
			},
			"transaction": func() (proto.Message, error) {
				stream, err := hawserv1.NewTransactionsClient(conn).Transact(t.Context(), &hawserv1.TransactRequest{
					Id: &hawserv1.TransactionID{Namespace: "default", Id: "t"}, Participants: []*hawserv1.TransactionTask{{Agent: own}, {Agent: foreign}},
				})
				if err != nil {
					return nil, err
				}
				return stream.Recv()
			},
			"transaction of a step": func() (proto.Message, error) {
				stream, err := hawserv1.NewTransactionsClient(conn).Transact(t.Context(), &hawserv1.TransactRequest{
					Id: &hawserv1.TransactionID{Namespace: "default", Id: "t"}, Participants: []*hawserv1.TransactionTask{{Agent: own}},
					Step: &hawserv1.TransactionStep{Agent: foreign, Fence: 1, Scope: "messages/"},
				})
				if err != nil {
					return nil, err
				}
				return stream.Recv()
			},
			"cut": func() (proto.Message, error) {
				return cuts.MakeCut(t.Context(), &hawserv1.MakeCutRequest{Name: own, Agents: []string{"crew/a", "crew2/a"}})
			},
			"cut of all": func() (proto.Message, error) {
				return cuts.MakeCut(t.Context(), &hawserv1.MakeCutRequest{Name: own, ByPrefix: true})
			},
			"watch from a prefix that begins alike": func() (proto.Message, error) {
				stream, err := hawserv1.NewWatchClient(conn).Watch(t.Context(), &hawserv1.WatchRequest{Namespace: "default", Prefix: "crew2"})
				if err != nil {
					return nil, err
				}
				return stream.Recv()
			},
			"archive of a namespace": func() (proto.Message, error) {
				stream, err := hawserv1.NewArchiveClient(conn).Export(t.Context(), &hawserv1.ExportRequest{Namespace: "default"})
				if err != nil {
					return nil, err
				}
				return stream.Recv()
			},
			"unspelt name": func() (proto.Message, error) {
				return state.Show(t.Context(), &hawserv1.ShowRequest{Agent: &hawserv1.Agent{Name: "crew/../crew2/a"}})
			},
		} {
			if _, err := call(); !isRefused(wire.FromStatus(err)) && name != "unspelt name" || err == nil {
				t.Errorf("%s: %v", name, wire.FromStatus(err))
			}
		}
		ci := as(t, c, 0, token)
		there, gone := ci.Agent("crew2/a"), ci.Agent("crew2/none")
		_, first := there.Restore(t.Context())
		_, second := gone.Restore(t.Context())
		if first == nil || second == nil || strings.ReplaceAll(first.Error(), "crew2/a", "X") != strings.ReplaceAll(second.Error(), "crew2/none", "X") {
			t.Errorf("an agent that is there and one that is not look different:\n%v\n%v", first, second)
		}
	})
}

// Claim: a refused caller learns which permission to request, and nothing else. "explain" agrees
// with the calls, and the audit log names the agent, also for streaming calls.
func TestAccess_DenialsNameTheMissingRole(t *testing.T) {
	c := hawsertest.StartCluster(t, 1, simtest.Alone)
	admin := as(t, c, 0, guarded(t, c))
	ci := as(t, c, 0, identity(t, admin, client.AccessRule{Identity: "ci", Role: "write", Namespace: "default", Prefix: "crew"}))
	ctx := t.Context()
	restore := func(name string) error {
		_, err := ci.Agent(name).Restore(ctx)
		return err
	}
	history := func(agent string) error {
		for _, err := range ci.Cluster().History(ctx, client.HistoryQuery{Agent: agent}) {
			if err != nil {
				return err
			}
		}
		return nil
	}
	list := func(prefix string) error {
		for _, err := range ci.Agents(ctx, prefix) {
			if err != nil {
				return err
			}
		}
		return nil
	}
	verify := func() error {
		for _, err := range ci.Verify(ctx, "") {
			return err
		}
		return nil
	}
	show := func(identity string) error {
		_, err := ci.Access().Show(ctx, identity)
		return err
	}
	for _, tt := range []struct {
		err  error
		want string // "" if the call is allowed
	}{
		{restore("planner"), "ci lacks the role read; an administrator can grant it: hawser access grant ci read planner"},
		{verify(), "ci has the role read only for default/crew; an administrator can grant it: hawser access grant ci read"},
		{list("planner"), "hawser access grant ci read planner"},
		{list(""), ""},
		{list("crew"), ""},
		{history("planner"), "hawser access grant ci read planner"},
		{history("crew/a"), ""},
		{history(""), ""},
		{show(""), `ci is not an administrator; ask an administrator to do this; "hawser access list ci" shows your own roles`},
		{show("ci"), ""},
		{ci.Agent("planner").Delete(ctx), "hawser access grant ci read planner; to allow changes too, grant write instead of read"},
		{ci.Access().Enforce(ctx, false), "ask an administrator to do this"},
	} {
		if tt.want == "" && tt.err != nil || tt.want != "" && (!errors.Is(tt.err, hawser.ErrPermissionDenied) || !strings.Contains(tt.err.Error(), tt.want)) {
			t.Errorf("%v, want %q", tt.err, tt.want)
		}
	}
	for action, want := range map[string]bool{"members": true, "history": true, "open-lease": true, "open-session": true, "agents": true, "verify": false, "impact": false} {
		if x, err := ci.Access().Explain(ctx, "", action, ""); err != nil || x.Allowed != want || x.Allowed != (x.Rule != nil) {
			t.Errorf("explain %s: %+v, %v", action, x, err)
		}
	}
	c.Eventually("the audit trail names the agent", func() error {
		for e, err := range admin.Cluster().Audit(ctx, client.AuditQuery{Agent: "planner", Refused: true}) {
			if err != nil || e.Action == "Restore" && e.Identity == "ci" {
				return err
			}
		}
		return errors.New("no refused restore of it")
	})
}

// Claim: knowing the ID of another identity's lease gives a caller no access to that lease. A
// caller also cannot impersonate another identity by sending the headers that nodes use for
// forwarded calls.
func TestAccess_IDsAndHeadersOfOthersGiveNothing(t *testing.T) {
	c := hawsertest.StartCluster(t, 1, simtest.Alone)
	admin := as(t, c, 0, guarded(t, c))
	owner := identity(t, admin, client.AccessRule{Identity: "owner", Role: "write", Namespace: "default", Prefix: "crew"})
	thief := identity(t, admin, client.AccessRule{Identity: "thief", Role: "write", Namespace: "default", Prefix: "crew"})
	conn, err := grpc.NewClient(c.Endpoint(0), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	by := func(token string) context.Context {
		return metadata.AppendToOutgoingContext(t.Context(), "authorization", "Bearer "+token)
	}
	lease := hawser.NewNonce()
	api := hawserv1.NewCoordinationClient(conn)
	if _, err := api.OpenLease(by(owner), &hawserv1.OpenLeaseRequest{Lease: lease[:], Ttl: durationpb.New(time.Minute), Instance: "i"}); err != nil {
		t.Fatal(err)
	}
	claim := &hawserv1.Resource{Kind: hawserv1.ResourceKind_RESOURCE_KIND_CLAIM, Name: &hawserv1.Agent{Namespace: "default", Name: "crew/a"}}
	if _, err := api.Acquire(by(owner), &hawserv1.AcquireRequest{Resource: claim, Lease: lease[:]}); err != nil {
		t.Fatal(err)
	}
	_, end := api.EndLease(by(thief), &hawserv1.EndLeaseRequest{Lease: lease[:]})
	_, release := api.Release(by(thief), &hawserv1.ReleaseRequest{Resource: claim, Lease: lease[:]})
	for _, err := range []error{end, release} {
		if !errors.Is(wire.FromStatus(err), hawser.ErrLeaseExpired) {
			t.Errorf("somebody else's lease: %v", err)
		}
	}
	renew := func(token string) *hawserv1.KeepAliveResponse {
		stream, err := api.KeepAlive(by(token))
		if err == nil {
			err = stream.Send(&hawserv1.KeepAliveRequest{Leases: lease[:], Sequence: 1})
		}
		if err != nil {
			t.Fatal(err)
		}
		resp, err := stream.Recv()
		if err != nil {
			t.Fatal(err)
		}
		return resp
	}
	if len(renew(thief).GetExpired()) == 0 || len(renew(owner).GetExpired()) != 0 {
		t.Error("the owner, and nobody else, renews a lease")
	}
	forged := wire.OnBehalf(t.Context(), wire.Behalf{Name: "root", Address: "127.0.0.1"})
	two := metadata.AppendToOutgoingContext(by(owner), "authorization", "Bearer "+owner)
	for name, ctx := range map[string]context.Context{
		"forged": forged, "two tokens": two, "cut short": by(owner[:len(owner)-1]), "none": by(""), "other scheme": metadata.AppendToOutgoingContext(t.Context(), "authorization", "Basic "+owner),
	} {
		if _, err := hawserv1.NewStateClient(conn).Show(ctx, &hawserv1.ShowRequest{Agent: claim.GetName()}); !errors.Is(wire.FromStatus(err), hawser.ErrUnauthenticated) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// Claim: a forced write ends another identity's claim only if the caller has the operate role.
func TestAccess_ForceEndsNoClaimOfOthers(t *testing.T) {
	c := hawsertest.StartCluster(t, 1, simtest.Alone)
	admin := as(t, c, 0, guarded(t, c))
	token := map[string]string{}
	for who, role := range map[string]string{"owner": "write", "writer": "write", "operator": "operate"} {
		token[who] = identity(t, admin, client.AccessRule{Identity: who, Role: role, Namespace: "default", Prefix: "crew"})
	}
	ctx := t.Context()
	for _, step := range []struct {
		by      string
		refused bool
	}{{"owner", false}, {"writer", true}, {"operator", false}} {
		claim, err := as(t, c, 0, token["owner"]).Agent("crew/a").Claim(ctx)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := claim.Save(ctx, []byte("mine"), client.Overwrite()); err != nil {
			t.Fatal(err)
		}
		by := as(t, c, 0, token[step.by])
		for name, write := range map[string]func() error{
			"save": func() error {
				_, err := by.Agent("crew/a").Save(ctx, []byte("theirs"), client.Force(), client.Overwrite())
				return err
			},
			"roll back": func() error {
				_, err := by.Agent("crew/a").Rollback(ctx, aged.Version(1), client.Force(), client.Overwrite())
				return err
			},
		} {
			if err := write(); errors.Is(err, hawser.ErrPermissionDenied) != step.refused || !step.refused && err != nil {
				t.Errorf("%s by %s: %v", name, step.by, err)
			}
		}
		_ = claim.Release(ctx) // the claim may have been ended already
	}
}

// Claim: a role for an agent also grants access to the record of the supervisor's decisions about
// that agent. A caller needs that record to run the agent.
func TestAccess_RecordsGoWithTheirAgents(t *testing.T) {
	c := hawsertest.StartCluster(t, 1, simtest.Alone)
	admin := as(t, c, 0, guarded(t, c))
	ci := as(t, c, 0, identity(t, admin, client.AccessRule{Identity: "ci", Role: "write", Namespace: "default", Prefix: "crew"}))
	if err := agent.Quarantine(t.Context(), ci, "crew/a", "ci", "a test"); err != nil {
		t.Errorf("an own agent: %v", err)
	}
	if err := agent.Quarantine(t.Context(), ci, "crew2/a", "ci", "a test"); !errors.Is(err, hawser.ErrPermissionDenied) {
		t.Errorf("somebody else's agent: %v", err)
	}
}

// Claim: responses do not reveal the names of agents that the caller may not read. The test checks
// the participants of a transaction and their reasons for voting no, archives, and metrics. It also
// checks that a caller with an expired token cannot list the members. Method: compare what the
// administrator sees with what an identity sees that may operate only on "crew".
func TestAccess_NamesOfOthersStayHidden(t *testing.T) {
	c := hawsertest.StartCluster(t, 1, simtest.Alone)
	root := guarded(t, c)
	admin := as(t, c, 0, root)
	token := identity(t, admin, client.AccessRule{Identity: "ci", Role: "operate", Namespace: "default", Prefix: "crew"})
	ctx := t.Context()
	for _, name := range []string{"crew/a", "hidden/a"} {
		if _, err := admin.Agent(name).Save(ctx, []byte("state")); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := admin.Agent("hidden/a").Fork(ctx, "crew/fork"); err != nil {
		t.Fatal(err)
	}
	conn, err := grpc.NewClient(c.Endpoint(0), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	by := func(token string) context.Context {
		return metadata.AppendToOutgoingContext(ctx, "authorization", "Bearer "+token)
	}
	watches := map[string]grpc.ServerStreamingClient[hawserv1.WatchResponse]{}
	for _, who := range []string{root, token} {
		if watches[who], err = hawserv1.NewWatchClient(conn).Watch(by(who), &hawserv1.WatchRequest{Namespace: "default", Prefix: "crew"}); err == nil {
			_, err = watches[who].Recv()
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if _, err := admin.Cut(ctx, "crew/cut", client.CutPrefix("hidden")); err != nil {
		t.Fatal(err)
	}
	api, id := hawserv1.NewTransactionsClient(conn), &hawserv1.TransactionID{Namespace: "default", Id: "t"}
	own, hidden := &hawserv1.Agent{Namespace: "default", Name: "crew/a"}, &hawserv1.Agent{Namespace: "default", Name: "hidden/a"}
	transact, err := api.Transact(by(root), &hawserv1.TransactRequest{
		Id: id, Participants: []*hawserv1.TransactionTask{{Agent: own}, {Agent: hidden}}, Deadline: timestamppb.New(time.Now().Add(5 * time.Minute)),
	})
	if err == nil {
		_, err = transact.Recv()
	}
	if err == nil {
		_, err = api.Vote(by(root), &hawserv1.VoteRequest{Id: id, Agent: hidden, Reason: "swordfish"})
	}
	if err != nil {
		t.Fatal(err)
	}
	for name, ask := range map[string]func(token string) (string, error){
		"transaction": func(token string) (string, error) {
			resp, err := api.ShowTransaction(by(token), &hawserv1.ShowTransactionRequest{Id: id})
			return resp.String(), err
		},
		"transaction log": func(token string) (string, error) {
			resp, err := api.ListDecisions(by(token), &hawserv1.ListDecisionsRequest{Namespace: "default"})
			return resp.String(), err
		},
		"cut": func(token string) (string, error) {
			resp, err := hawserv1.NewCutsClient(conn).ShowCut(by(token), &hawserv1.ShowCutRequest{Name: &hawserv1.Agent{Namespace: "default", Name: "crew/cut"}})
			return resp.String(), err
		},
		"late vote": func(token string) (string, error) {
			_, err := api.Vote(by(token), &hawserv1.VoteRequest{Id: id, Agent: own, Yes: true})
			return fmt.Sprint(err), nil
		},
		"event": func(token string) (string, error) {
			for {
				resp, err := watches[token].Recv()
				if err != nil || strings.Contains(resp.String(), "TXN_ABORTED") {
					return resp.String(), err
				}
			}
		},
		"archive": func(token string) (string, error) {
			var all strings.Builder
			stream, err := hawserv1.NewArchiveClient(conn).Export(by(token), &hawserv1.ExportRequest{Namespace: "default", Prefix: "crew"})
			for err == nil {
				var resp *hawserv1.ExportResponse
				if resp, err = stream.Recv(); errors.Is(err, io.EOF) {
					return all.String(), nil
				}
				all.WriteString(resp.String())
			}
			return "", err
		},
		"metrics": func(token string) (string, error) {
			r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+c.Node(0).HTTPAddr()+"/metrics", http.NoBody)
			if err != nil {
				return "", err
			}
			r.Header.Set("Authorization", "Bearer "+token)
			resp, err := http.DefaultClient.Do(r)
			if err != nil {
				return "", err
			}
			defer func() { _ = resp.Body.Close() }()
			body, err := io.ReadAll(resp.Body)
			return string(body), err
		},
	} {
		all, err := ask(root)
		part, err2 := ask(token)
		if err := errors.Join(err, err2); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if !strings.Contains(all, "hidden/a") {
			t.Errorf("%s does not tell the administrator: %s", name, all)
		}
		if part == "" || strings.Contains(part, "hidden") || strings.Contains(part, "swordfish") {
			t.Errorf("%s tells too much: %s", name, part)
		}
	}
	short, _, err := admin.Access().CreateToken(ctx, "ci", time.Second)
	if err != nil {
		t.Fatal(err)
	}
	c.Eventually("a token that has expired shows no members", func() error {
		resp, err := hawserv1.NewClusterClient(conn).Status(by(short), &hawserv1.StatusRequest{})
		if err == nil && len(resp.GetMembers()) > 0 {
			err = errors.New("it does")
		}
		return err
	})
}

// Claim: two seconds after its token is revoked, an identity is refused at every node and its open
// streams end. A second token replaces the first without a gap.
func TestAccess_RevokedIdentityIsOut(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 3)
		admin := as(t, c, 0, guarded(t, c))
		first := identity(t, admin, client.AccessRule{Identity: "ci", Role: "write", Namespace: "default", Prefix: "crew"})
		second, _, err := admin.Access().CreateToken(t.Context(), "ci", time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		watching := make(chan error, 3)
		for i := range 3 {
			for _, token := range []string{first, second} {
				if _, err := as(t, c, i, token).Agent("crew/a").Save(t.Context(), []byte(token[4:8]), client.Overwrite()); err != nil {
					t.Fatalf("node %d: %v", i, err)
				}
			}
			conn, err := simtest.Conn(c.Endpoint(i), grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithPerRPCCredentials(bearer(first)))
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = conn.Close() })
			stream, err := hawserv1.NewWatchClient(conn).Watch(t.Context(), &hawserv1.WatchRequest{Namespace: "default", Name: "crew/a"})
			if err == nil {
				_, err = stream.Recv()
			}
			if err != nil {
				t.Fatal(err)
			}
			go func() {
				for err == nil {
					_, err = stream.Recv()
				}
				watching <- err
			}()
		}
		state, err := admin.Access().Show(t.Context(), "ci")
		if err != nil || len(state.Tokens) != 2 {
			t.Fatalf("%+v, %v", state, err)
		}
		for _, token := range state.Tokens {
			if token.ExpiresAt.IsZero() {
				if err := admin.Access().RevokeToken(t.Context(), token.ID); err != nil {
					t.Fatal(err)
				}
			}
		}
		for range 3 {
			if err := <-watching; !errors.Is(wire.FromStatus(err), hawser.ErrUnauthenticated) {
				t.Errorf("a watch ends with %v", err)
			}
		}
		for i := range 3 {
			if _, err := as(t, c, i, first).Agent("crew/a").Save(t.Context(), []byte("x"), client.Overwrite()); !errors.Is(err, hawser.ErrUnauthenticated) {
				t.Errorf("node %d takes a revoked token: %v", i, err)
			}
			if _, err := as(t, c, i, second).Agent("crew/a").Save(t.Context(), []byte("y"), client.Overwrite()); err != nil {
				t.Errorf("node %d refuses the second token: %v", i, err)
			}
		}
	})
}

// Claim: while access control is off, every call is allowed, and the nodes record which callers
// would be rejected if it were on. An HTTP request has exactly the permissions of its caller.
func TestAccess_SwitchingOn(t *testing.T) {
	c := hawsertest.StartCluster(t, 1, simtest.Alone)
	n := c.Node(0)
	api, err := gateway.New(gateway.Config{Endpoint: n.ClientAddr(), Dial: n.DialClient, Local: n.LocalCalls()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = api.Close(context.WithoutCancel(t.Context())) })
	n.HandleHTTP(api)
	get := func(token string) int {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+n.HTTPAddr()+"/v1/state/a", http.NoBody)
		if err != nil {
			t.Fatal(err)
		}
		if token != "" {
			r.Header.Set("Authorization", "Bearer "+token)
		}
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		_ = resp.Body.Close()
		return resp.StatusCode
	}
	if _, err := c.Client().Agent("a").Save(t.Context(), []byte("x")); err != nil {
		t.Fatal(err)
	}
	if status := get(""); status != http.StatusOK {
		t.Errorf("before: %d", status)
	}
	list, _, err := c.Client().Access().Strangers(t.Context())
	if err != nil || len(list) == 0 || list[0].Address != "127.0.0.1" || list[0].Identity != "" {
		t.Errorf("strangers: %+v, %v", list, err)
	}
	token := guarded(t, c)
	other := identity(t, as(t, c, 0, token), client.AccessRule{Identity: "ci", Role: "read", Namespace: "default", Prefix: "crew"})
	for with, want := range map[string]int{"": http.StatusUnauthorized, token: http.StatusOK, other: http.StatusForbidden} {
		if status := get(with); status != want {
			t.Errorf("after: %d, want %d", status, want)
		}
	}
	if err := as(t, c, 0, token).Access().Enforce(t.Context(), false); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Client().Agent("a").Restore(t.Context()); err != nil {
		t.Errorf("switched off: %v", err)
	}
}

// Claim: a partitioned node keeps using the access rules that it last knew. A token that was
// revoked during the partition can still read the same data there, and nothing else. A token that
// was created during the partition is not reported as invalid. After the partition heals, the node
// applies both changes.
func TestAccess_BehindAPartition(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 3)
		root := guarded(t, c)
		leader := c.Leader()
		cut := (leader + 1) % 3
		admin := as(t, c, leader, root)
		rule := func(who string) client.AccessRule {
			return client.AccessRule{Identity: who, Role: "write", Namespace: "default", Prefix: "crew"}
		}
		there := as(t, c, cut, identity(t, admin, rule("old"))).Agent("crew/a")
		if _, err := there.Save(t.Context(), []byte("before")); err != nil {
			t.Fatal(err)
		}
		if _, err := there.Restore(t.Context()); err != nil { // ensures that the node has applied the save
			t.Fatal(err)
		}
		c.CutOff(cut)
		if err := admin.Access().RevokeTokens(t.Context(), "old"); err != nil {
			t.Fatal(err)
		}
		if _, err := admin.Agent("crew/a").Save(t.Context(), []byte("after"), client.Overwrite()); err != nil {
			t.Fatal(err)
		}
		fresh := as(t, c, cut, identity(t, admin, rule("fresh"))).Agent("crew/a")
		soon := func(call func(context.Context) error) error {
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			defer cancel()
			return call(ctx)
		}
		read := func(a *client.Agent, opts ...client.RestoreOption) (state string, err error) {
			err = soon(func(ctx context.Context) error {
				cp, err := a.Restore(ctx, opts...)
				state = string(cp.State)
				return err
			})
			return state, err
		}
		c.Eventually("the node that is cut off lets the old identity read", func() error {
			state, err := read(there, client.Stale())
			if err == nil && state != "before" {
				t.Errorf("it reads %q", state)
			}
			return err
		})
		if state, err := read(there); err == nil {
			t.Errorf("it reads the newest state, %q", state)
		}
		if err := soon(func(ctx context.Context) error {
			_, err := there.Save(ctx, []byte("x"), client.Overwrite())
			return err
		}); err == nil {
			t.Error("it saves")
		}
		if _, err := read(fresh, client.Stale()); err == nil || isRefused(err) {
			t.Errorf("the new identity is told %v", err)
		}
		c.Mend()
		c.Eventually("the node knows both again", func() error {
			_, first := read(there, client.Stale())
			_, second := read(fresh, client.Stale())
			if !errors.Is(first, hawser.ErrUnauthenticated) || second != nil {
				return fmt.Errorf("the old identity is told %w, the new one %w", first, second)
			}
			return nil
		})
	})
}
