// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"database/sql"
	"encoding/json"
	"math/big"
	"net/netip"
	"net/url"
	"regexp"
	"sync"
	"testing"
	"time"
	"uuid"

	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
)

// checkStored checks that value returns from a step's save, a direct save, an effect and a message.
func checkStored[T any](value *T) func(deployment) {
	return func(d deployment) {
		ctx := d.t.Context()
		want, err := json.Marshal(value)
		d.check(err)
		expect := func(got *T, err error) {
			d.t.Helper()
			d.check(err)
			data, err := json.Marshal(got)
			d.check(err)
			if string(data) != string(want) {
				d.t.Errorf("%T: got %s, want %s", value, data, want)
			}
		}
		d.check(runStep(ctx, d, agent.Config[T]{}, func(ctx context.Context, turn *agent.Turn[T]) error {
			turn.State = value
			expect(client.EffectJSON(ctx, turn, "1", hawser.OnUnknownRetry, func(context.Context, string) (*T, error) { return value, nil }))
			return turn.SendJSON(d.name, value)
		}))
		d.check(runStep(ctx, d, agent.Config[T]{}, func(ctx context.Context, turn *agent.Turn[T]) error {
			expect(turn.State, nil)
			m, err := turn.Message(ctx)
			d.check(err)
			expect(client.DecodeJSON[*T](m.Payload))
			return nil
		}))
		direct := d.client.Agent(d.name + "/direct")
		_, err = client.SaveJSON(ctx, direct, value)
		d.check(err)
		expect(client.RestoreJSON[*T](ctx, direct))
	}
}

// Claim: the common types that JSON stores without a loss are not refused.
func TestValues_CommonTypes(t *testing.T) {
	type locked struct {
		sync.Mutex
		mu    *sync.RWMutex
		once  sync.Once
		Count int
	}
	used := &locked{mu: new(sync.RWMutex), Count: 1}
	used.once.Do(func() {})
	link, err := url.Parse("https://shop.test/a%2Fb?order=17#top")
	if err != nil {
		t.Fatal(err)
	}
	object, err := structpb.NewStruct(map[string]any{"a": []any{1, "b", nil}})
	if err != nil {
		t.Fatal(err)
	}
	field := &descriptorpb.FieldDescriptorProto{Name: new("a"), Number: new(int32(0)), Type: descriptorpb.FieldDescriptorProto_TYPE_BOOL.Enum()}
	message := &descriptorpb.DescriptorProto{Field: []*descriptorpb.FieldDescriptorProto{field}}
	message.ProtoReflect() // sets an unexported field
	huge := new(big.Int).Lsh(big.NewInt(1), 200)
	deploy(t,
		checkStored(message), checkStored(timestamppb.Now()), checkStored(object),
		checkStored(link), checkStored(&struct{ Links []url.URL }{[]url.URL{*link}}),
		checkStored(&[]sql.NullString{{}, {String: "a", Valid: true}, {Valid: true}}), checkStored(&sql.Null[time.Time]{V: time.Now(), Valid: true}),
		checkStored(huge), checkStored(&struct{ A, Zero big.Int }{A: *huge}), checkStored(big.NewRat(1, 3)), checkStored(big.NewFloat(0.1)),
		checkStored(&map[uuid.UUID]uuid.UUID{uuid.New(): uuid.New(), {}: {}}),
		checkStored(&[]netip.Prefix{{}, netip.MustParsePrefix("fd00::/8")}), checkStored(regexp.MustCompile("a+")),
		checkStored(used),
		checkStored(&map[string]any{"at": time.Now(), "id": uuid.New(), "link": json.RawMessage(`"a"`), "n": 1e18}),
	)
}
