// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package registry

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/testutil/fakecluster"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: a record that is corrupt, has another schema or is from another registration affects only
// its own instance. An unresponsive cluster is an error.
func TestDirectory_LocatesAllButTheBad(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		cluster := fakecluster.Start(t, 1)
		c, err := client.Dial(client.Config{Endpoints: cluster.Endpoints(), DialOptions: cluster.DialOptions()})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = c.Close() }()
		var list []Instance
		save := func(name, state, schema string) {
			list = append(list, Instance{Name: name})
			if _, err := c.Agent("s/"+name).Save(t.Context(), []byte(state), client.Schema(schema)); err != nil {
				t.Fatal(err)
			}
		}
		save("good", `{"address":"a"}`, schema)
		save("corrupt", `{"address":"b"}`, schema)
		save("no JSON", `{`, schema)
		save("another kind", `{"address":"c"}`, "of a user")
		list = append(list, Instance{Name: "not there"})
		save("before", `{"address":"d"}`, schema)
		list[len(list)-1].Token = 7
		save("well", `{"address":"e"}`, schema)
		cluster.SetFault(fakecluster.Always("Restore", func(ctx context.Context, call fakecluster.Call) (any, error) {
			if call.Request.(*hawserv1.RestoreRequest).GetAgent().GetName() == "s/corrupt" {
				return fakecluster.Refuse(hawser.CodeCorrupt)(ctx, call)
			}
			return call.Execute()
		}))

		fresh, err := client.Dial(client.Config{Endpoints: cluster.Endpoints(), DialOptions: cluster.DialOptions()}) // a new client, which has not cached the instances' records
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = fresh.Close() }()
		if _, err := fresh.Agent("s/corrupt").Restore(t.Context()); !errors.Is(err, hawser.ErrCorrupt) {
			t.Fatalf("it is not corrupt: %v", err)
		}
		d := &Directory{client: fresh, service: "s", log: slog.New(slog.DiscardHandler)}
		if err := d.locate(t.Context(), list); err != nil {
			t.Error(err)
		}
		got := ""
		for _, i := range list {
			got += fmt.Sprintf("%s: %q, ", i.Name, i.Address)
		}
		const want = `good: "a", corrupt: "", no JSON: "", another kind: "", not there: "", before: "", well: "e", `
		if got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
		cluster.SetFault(fakecluster.Always("Restore", fakecluster.Break))
		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		defer cancel()
		if err := d.locate(ctx, list); err == nil {
			t.Error("a cluster that does not answer is no error")
		}
	})
}
