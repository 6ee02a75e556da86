// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test } from "node:test";
import type { LiveEvent } from "../src/events";
import { Batches } from "../src/events";
import { bytes, command, duration, escapeBidi, targetArgs } from "../src/format";
import { nodesSentence } from "../src/nodes";
import { parse } from "../src/route";

// Claim: any name pasted into a shell is one word. Method: a shell prints its argument.
test("commands quote strangers' names", () => {
  for (const name of [
    "crew/a",
    "a b",
    "$(touch x)",
    "it's; rm -rf ~",
    "`id`",
    "-all",
    "a\nrm x",
    "ü 𝕏",
    '"',
    "\\",
    "!!",
    "a\u0085b",
    "a\u202eb\u2028",
    "=ls",
    "a\u00ad'; echo x; '",
    "a\n\n",
  ]) {
    const line = command("printf", "%s\\0", ...targetArgs("research", name));
    const words = execFileSync("sh", ["-c", line]).toString().split("\0");
    assert.equal(words.at(-2), name, line);
  }
});

test("random words survive sh and bash, and are printable", () => {
  const alphabet = Array.from("a7 '\"\\$`!*?~#;&|<>(){}[]%=-\n\n\r\t\x01\x1b\x7f\u0085\u00ad\u200d\u202e\u2028\ufeffü𝕏\u{e0041}");
  let seed = 1;
  const random = (n: number) => {
    seed = (seed * 48271) % 2147483647;
    return seed % n;
  };
  const word = () => Array.from({ length: random(8) }, () => alphabet[random(alphabet.length)]).join("");
  const words = Array.from({ length: 300 }, word);
  const line = command("printf", "%s\\0", ...words);
  assert.doesNotMatch(line.replaceAll("\u200d", ""), /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/u);
  for (const shell of ["sh", "bash"]) assert.deepEqual(execFileSync(shell, ["-c", line]).toString().split("\0"), [...words, ""]);
  assert.equal(command("x", "=ls", "a=b"), "x '=ls' a=b");
});

// Claim: a string cannot reverse the text after it, on a screen or in a command.
test("the direction of writing stays", () => {
  assert.equal(escapeBidi("a\u202egnp.exe\u2067 \u05d0"), "a\\u202egnp.exe\\u2067 \u05d0");
  assert.equal(command("x", "a\u202eb"), `x 'a'"$(printf '\\342\\200\\256')"'b'`);
});

// Claim: any URL fragment parses as a place, and parsing an address returns the place from which it
// was built.
test("addresses", () => {
  assert.deepEqual(parse(""), { screen: "", name: "", query: {} });
  assert.deepEqual(parse("#/agent/a%2Fb/c%3F?at=4&ns=x%26y"), { screen: "agent", name: "a/b/c?", query: { at: "4", ns: "x&y" } });
  assert.equal(parse("#/agent/100%").name, "100%");
});

test("sizes and durations", () => {
  assert.deepEqual([0, 999, 1000, 9940, 9960, 999_600, 5e13].map(bytes), [
    "0 B",
    "999 B",
    "1.0 kB",
    "9.9 kB",
    "10 kB",
    "1.0 MB",
    "50 TB",
  ]);
  assert.deepEqual([-5, 99_000, 100_000, 7_200_000, 2e8].map(duration), ["0 s", "99 s", "2 min", "2 h", "2 days"]);
});

test("the sentence about nodes", () => {
  const nodes = (states: string, leader = "n1", responsive: string[] = []) =>
    nodesSentence({
      leader,
      responsive,
      unreported: [],
      members: Array.from(states, (state, i) => ({
        id: `n${i + 1}`,
        role: state === "s" ? "standby" : "voter",
        liveness: state === "d" ? "dead" : "alive",
      })),
    });
  assert.equal(nodes("aaas"), "Four nodes are up, including one standby, and one voter may fail.");
  assert.equal(nodes("as"), "Two nodes are up, including one standby; if the voter fails, agents wait.");
  assert.equal(nodes("adds"), "Two of four nodes are up, including one standby, but too few voters for a quorum.");
  assert.equal(nodes("aad", "n1", ["n1", "n2", "n3"]), "Three nodes are up, and one may fail."); // gossip is blocked
  assert.equal(nodes("aaa", "n1", ["n1"]), "Three nodes are up, and one may fail."); // the leader is new
  assert.equal(nodes("aaa", "n1", ["n1", "n2"]), "Two of three nodes are up, and another failure would lose the quorum.");
  assert.equal(nodes("aad"), "Two of three nodes are up, and another failure would lose the quorum.");
  assert.equal(nodes("add"), "One of three nodes is up, too few for a quorum.");
  assert.equal(nodes("aaa", ""), "Three nodes are up, and a leader election is in progress.");
  assert.equal(nodes("a"), "One node is up; if it fails, agents wait.");
});

// Claim: events are parsed correctly wherever the stream is split into chunks.
test("events come in batches", () => {
  const text = 'event: A\ndata: {"kind":"A"}\n\nid: 7\nevent: B\ndata: {"kind":"B"}\n\nid: 8\n\n';
  for (let size = 1; size <= text.length; size++) {
    const got: [string, string][] = [];
    const batches = new Batches((events: LiveEvent[], id) => got.push([events.map(({ kind }) => kind).join(""), id]));
    for (let at = 0; at < text.length; at += size) batches.add(text.slice(at, at + size));
    assert.deepEqual(got, [
      ["AB", "7"],
      ["", "8"],
    ]);
  }
});
