#!/usr/bin/env bash
# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0
#
# Checks and tests sdk/typescript against a node built from this tree, and tries the installed package in
# Node.js, Deno and Bun. Deno and Bun come from npm, and are kept in the folder $1.
set -euo pipefail
cd "$(dirname "$0")/../sdk/typescript"
runtimes=(deno@2.9.10 bun@1.5.0)

built=$(mktemp -d)
trap 'rm -rf "$built"' EXIT
"${GO:-go}" build -C ../.. -ldflags='-s -w' -o "$built/hawser" ./cmd/hawser
export HAWSER_BINARY="$built/hawser"
source ../../scripts/lib/aged.sh

if [ "$(cat "$1/complete" 2>/dev/null)" != "${runtimes[*]}" ]; then
	mkdir -p "$1"
	npm install --no-audit --no-fund --prefix "$1" "${runtimes[@]}"
	echo "${runtimes[*]}" >"$1/complete"
fi
deno="$1/node_modules/.bin/deno"
bun="$1/node_modules/.bin/bun"

bash ../../scripts/install-npm-packages.sh
npm run check
node dist/test/released.js
# Every exported name has a comment.
"$deno" doc --quiet --lint --unstable-sloppy-imports src/index.ts src/adapter.ts src/browser.ts src/testing.ts

node --version
node --test --test-concurrency 2 --test-timeout 300000 dist/test/*.test.js
node dist/test/tls-runtimes.js node
node dist/test/tls-runtimes.js "$deno" run --allow-all
node dist/test/tls-runtimes.js "$bun"

# The package works where nothing of the checkout is.
npm pack --pack-destination "$built"
mkdir "$built/project"
npm install --no-audit --no-fund --prefix "$built/project" "$built"/hawserdb-*.tgz
cat >"$built/project/program.mjs" <<'EOF'
import { done } from "hawserdb";
import { startServer } from "hawserdb/testing";

const hawser = await startServer();
const events = await hawser.watch({ kinds: ["VERSION_SAVED"] });
const first = await hawser.agent("mine").save({ steps: 1n });
await hawser.agent("mine").send("a message");
const step = async (turn) => {
  turn.state.said = (await turn.receive()).json();
  turn.state.steps = await turn.effect("count", () => turn.state.steps + 1);
  return done;
};
const state = await hawser.run("mine", step, { start: {} });
const { value: event } = await events.next();
events.close();
await hawser.stop();
if (state.steps !== 2 || state.said !== "a message" || event.number !== first.version) throw new Error(JSON.stringify(state));
console.log("installed, and works in", globalThis.Deno ? "Deno" : (globalThis.Bun ? "Bun" : "Node.js"));
EOF
cd "$built/project"
node program.mjs
"$deno" run --allow-all program.mjs
"$bun" program.mjs
