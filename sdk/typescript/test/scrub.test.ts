// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import assert from "node:assert/strict";
import { test } from "node:test";
import { scrub } from "../src/base/scrub.js";

test("secrets are hidden", () => {
  process.env.SHOP_KEY = "from-hunter22";
  for (const text of [
    "postgres://me:hunter22@db/x",
    "GET https://a/b?x=1&api_key=hunter22&y=2",
    "Authorization: Bearer hunter22",
    "sent bearer hunter22",
    "{'X-Api-Key': 'hunter22', 'a': 1}",
    '{"client_secret": "the hunter22"}',
    "password=hunter22 was refused",
    "Command failed: db --password hunter22",
    "the password 'hunter22' is wrong",
    "invalid token hunter22",
    "Incorrect key sk-proj-hunter22hunter22",
    "hwt_hunter22hunter22",
    "the value of a variable: from-hunter22",
  ]) {
    assert.doesNotMatch(scrub(`${text}\n${text}`), /hunter22/, text);
  }
});

test("other text stays", () => {
  const text = "max_tokens=100 is above the basic limit of https://a/b?page=2; the token expired; KeyError: 'token'";
  assert.equal(scrub(text), text);
});
