// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Command go is the Go client of the benchmark of calls, which ../README.md describes. Its argument
// is "hawser" or "postgres". Any error ends the program, and the trial then prints its output.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
)

// A call makes the call with that number, and returns a result for the trial to check.
type call func(number int) any

// An operation prepares the calls of a case. The trial does not measure the preparation.
type operation func(ctx context.Context, in input) call

func check(err error) {
	if err != nil {
		log.Panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func decode[T any](data []byte) T {
	var value T
	check(json.Unmarshal(data, &value))
	return value
}

func main() {
	ctx := context.Background()
	switch {
	case len(os.Args) == 2 && os.Args[1] == "hawser":
		obey(ctx, hawserOperations())
	case len(os.Args) == 2 && os.Args[1] == "postgres":
		obey(ctx, postgresOperations(ctx))
	default:
		log.Fatal(`the argument must be "hawser" or "postgres"`)
	}
}

// obey answers the trial's commands until standard input ends.
func obey(ctx context.Context, operations map[string]operation) {
	calls := map[string]call{}
	results := map[string]any{}
	commands := json.NewDecoder(os.Stdin)
	for {
		var words []json.RawMessage
		err := commands.Decode(&words)
		if errors.Is(err, io.EOF) {
			return
		}
		check(err)
		word := func(i int) string { return decode[string](words[i]) }

		var reply any
		switch word(0) {
		case "prepare":
			calls[word(1)] = operations[word(2)](ctx, decode[input](must(os.ReadFile(word(3)))))
		case "run":
			name, first := word(1), decode[int](words[2])
			for i := range decode[int](words[3]) {
				results[name] = calls[name](first + i)
			}
		case "result":
			reply = results[word(1)]
		}
		must(fmt.Fprintf(os.Stdout, "reply %s\n", must(json.Marshal(reply))))
	}
}

// each returns an operation that needs no preparation.
func each(f func(ctx context.Context, in input, number int) any) operation {
	return func(ctx context.Context, in input) call {
		return func(number int) any { return f(ctx, in, number) }
	}
}
