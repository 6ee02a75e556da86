// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/rpc/jsonview"
)

func (p *program) agentShow() *cli.Command {
	return &cli.Command{
		Name: "show", Usage: "describe an agent", ArgsUsage: "AGENT",
		Description: "Example:\n   hawser agent show researcher-7",
		Action: online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			a, err := conn.Agent(c.Args().First()).Show(ctx)
			if err != nil {
				return err
			}
			if wantsJSON(c) {
				return p.writeJSON(viewAgent(a))
			}
			return p.printAgent(a)
		}),
	}
}

// printAgent prints one line for each scalar key of the agent's JSON form, followed by details of
// its head.
func (p *program) printAgent(a hawser.Agent) error {
	pairs := append([]string{"agent", a.ID.String()}, plainKeys(jsonview.OfAgent(a), "namespace", "agent")...)
	v := a.Version
	if v == nil {
		return fields(p.stdout, append(pairs, "state", "deleted")...)
	}
	return fields(p.stdout, append(pairs, "head size", strconv.FormatInt(v.Size, 10), "head sha256", v.SHA256.String(),
		"head saved at", timestamp(v.CreatedAt), "head instance", v.Instance, "head labels", labelList(v.Labels))...)
}

// plainKeys returns the JSON keys and values of a struct, as pairs for [cmdutil.WriteFields]. It
// omits the keys in except. Objects, lists and false get an empty value, so they are not printed.
func plainKeys(of any, except ...string) (pairs []string) {
	for field, value := range reflect.ValueOf(of).Fields() {
		key, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		text := ""
		switch v := value.Interface().(type) {
		case time.Time:
			text = timestamp(v)
		case bool:
			if v {
				text = "yes"
			}
		default:
			if value.CanInt() || value.CanUint() || value.CanFloat() || value.Kind() == reflect.String {
				text = fmt.Sprint(v)
			}
		}
		if !slices.Contains(except, key) {
			pairs = append(pairs, strings.ReplaceAll(key, "_", " "), text)
		}
	}
	return pairs
}
