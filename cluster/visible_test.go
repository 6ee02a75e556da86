// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cluster/authz"
	"github.com/hawserdb/hawser/hawsertest"
)

// pages returns all pages of a list of the default namespace as text, including the names inside
// the page tokens.
func pages(t *testing.T, conn *grpc.ClientConn, method string, m protoreflect.MethodDescriptor, limit int) (text string, err error) {
	t.Helper()
	for token := ""; ; {
		req, resp := dynamicpb.NewMessage(m.Input()), dynamicpb.NewMessage(m.Output())
		asked := fmt.Sprintf(`{"namespace":"default","kind":"RESOURCE_KIND_CLAIM","tags":["t"],"limit":%d,"page_token":%q}`, limit, token)
		if err := (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal([]byte(asked), req); err != nil {
			t.Fatal(err)
		}
		if err := conn.Invoke(t.Context(), method, req, resp); err != nil {
			return "", err
		}
		token = resp.Get(m.Output().Fields().ByName("next_page_token")).String()
		last, _ := base64.RawURLEncoding.DecodeString(token)
		if text += protojson.Format(resp) + string(last); token == "" {
			return text, nil
		}
	}
}

// Claim: if a caller may read only parts of a namespace, every list shows that caller exactly the
// items that an administrator sees in those parts, in the same order. No list reveals another name,
// not even in a page token. Method: make every paginated call that takes a namespace.
func TestAccess_ListsShowTheCallersParts(t *testing.T) {
	c, ctx := hawsertest.StartCluster(t, 1), t.Context()
	root := guarded(t, c)
	admin, token := as(t, c, 0, root), ""
	for _, prefix := range []string{"crew", "crew/b", "crew-x"} {
		token = identity(t, admin, client.AccessRule{Identity: "ci", Role: "read", Namespace: "default", Prefix: prefix})
	}
	saveEach(t, admin, "hidden/z")
	for i, name := range []string{"a-hidden", "crew", "crew-hidden", "crew-x/a", "crew/a", "crew/b/c", "hidden/a"} {
		saveEach(t, admin, name)
		if err := admin.Agent(name).Delete(ctx); err != nil {
			t.Fatal(err)
		}
		own, err := admin.Agent(name).Claim(ctx)
		if err == nil {
			_, err = own.Save(ctx, []byte("x"), client.Label(hawser.LabelAsks, "why?"), client.Tags("t"))
		}
		if err == nil {
			_, err = admin.Cut(ctx, name, client.CutAgents(name, "hidden/z"))
		}
		if err != nil {
			t.Fatal(err)
		}
		var reporter client.Reporter
		reporter.Set(hawser.HealthReport{Steps: 1, Waiting: true})
		t.Cleanup(own.Report(&reporter))
		id, conn := fmt.Sprint(i, strings.Repeat("hidden", strings.Count(name, "hidden"))), connAs(t, c, 0, root)
		begin(t, conn, id, name, "hidden/z")
		begin(t, conn, id+"-aborted", name, "hidden/z")
		if _, err := admin.AbortTxn(ctx, id+"-aborted", "for the log"); err != nil {
			t.Fatal(err)
		}
	}
	names := func(text string) []string {
		return slices.Compact(slices.DeleteFunc(regexp.MustCompile(`"crew[^"]*"`).FindAllString(text, -1), func(name string) bool { return strings.Contains(name, "hidden") }))
	}
	all, part, tried := connAs(t, c, 0, root), connAs(t, c, 0, token), 0
	check := func(row authz.Row, m protoreflect.MethodDescriptor) {
		tried++
		var want []string
		c.Eventually(row.Action+" shows the administrator the agents", func() error {
			text, err := pages(t, all, row.Method, m, 100)
			if want = names(text); err == nil && len(want) != 4 && row.Action != "list-findings" { // list-findings returns nothing in this test, but its page tokens contain agent names
				err = errors.New(text)
			}
			return err
		})
		for _, limit := range []int{1, 3, 100} {
			text, err := pages(t, part, row.Method, m, limit)
			if err != nil || strings.Contains(text, "hidden") || !slices.Equal(names(text), want) {
				t.Errorf("%s by %d: %v, want %v, got %q", row.Action, limit, err, want, text)
			}
		}
	}
	var checkUnstarted func() // runs last, because its agents would show in the other lists
	for _, row := range authz.Table {
		found, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(strings.ReplaceAll(row.Method[1:], "/", ".")))
		m, ok := found.(protoreflect.MethodDescriptor)
		if err != nil || !ok || m.Input().Fields().ByName("namespace") == nil || m.Input().Fields().ByName("page_token") == nil {
			continue
		}
		// The page tokens of these calls name agents, so they need their whole scope.
		if row.Method == hawserv1.Transactions_ListUndone_FullMethodName || row.Action == "set-retention" {
			if text, err := pages(t, part, row.Method, m, 1); status.Code(err) != codes.PermissionDenied {
				t.Errorf("%s: %q, %v; want a refusal", row.Action, text, err)
			}
			continue
		}
		if row.Method == hawserv1.Messages_ListUnstarted_FullMethodName {
			checkUnstarted = func() { check(row, m) }
		} else {
			check(row, m)
		}
	}
	for _, name := range []string{"a-hidden/new", "crew/new", "crew-hidden/new", "crew-x/new", "crew/a/new", "crew/b/new", "hidden/new"} {
		if _, err := admin.Agent("sender").Save(ctx, nil, client.Overwrite(), client.Emit(name, nil, client.CreateRecipient())); err != nil {
			t.Fatal(err)
		}
	}
	checkUnstarted()
	if tried < 7 {
		t.Errorf("only %d lists were tried", tried)
	}
	cuts, err := hawserv1.NewCutsClient(part).ListCuts(ctx, &hawserv1.ListCutsRequest{Limit: 1})
	if err != nil || cuts.GetCuts()[0].GetSize() != 1 || len(cuts.GetCuts()[0].GetAgents()) != 0 {
		t.Errorf("a list of cuts counts hidden agents, or names agents: %v, %v", cuts, err)
	}
}

// Claim: a watch of a namespace shows a caller with partial access only the events of the part that
// it may read.
func TestAccess_WatchShowsTheCallersParts(t *testing.T) {
	c := hawsertest.StartCluster(t, 1)
	admin := as(t, c, 0, guarded(t, c))
	reader := as(t, c, 0, identity(t, admin, client.AccessRule{Identity: "ci", Role: "read", Namespace: "default", Prefix: "crew"}))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	hasBegun := false
	for batch, err := range reader.Watch(ctx) {
		switch {
		case err != nil:
			t.Fatal(err)
		case !hasBegun:
			hasBegun = true
			saveEach(t, admin, "hidden", "crew2", "crew/a")
		case len(batch.Events) > 0:
			if got := batch.Events[0].Name.Name; got != "crew/a" {
				t.Errorf("the first event is of %s", got)
			}
			return
		}
	}
	t.Error("the watch has ended")
}
