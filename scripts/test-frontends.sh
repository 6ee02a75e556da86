#!/usr/bin/env bash
# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0
#
# Tests the LangGraph server with LangGraph's JavaScript client, its React hooks and agent-chat-ui, in
# Chromium. The frameworks and agent-chat-ui are installed once into the folder $1. CHAT_UI_REPOSITORY
# names a mirror of agent-chat-ui. `make suite NAME=frontends` sets HAWSER_BINARY.
set -euo pipefail
cd "$(dirname "$0")/../sdk/python"
commit=fdc87e65307581b02898d33c62b3f285e56bd85b
export PYTHONPATH=$PWD/src CHAT_UI=$1/agent-chat-ui-$commit
unset PYTHONDONTWRITEBYTECODE # each kill starts a process that imports the package
source ../../scripts/lib/python.sh
HAWSER_PYTHON=$(environment "$1" "$project_python" requirements-dev.txt tests/frameworks/requirements.txt)/bin/python
export HAWSER_PYTHON

cd ../..
bash scripts/install-npm-packages.sh
PATH="$PWD/node_modules/.bin:$PATH"
tsc -p sdk/typescript
cd tests/langgraph-server/frontends

if [ ! -e "$CHAT_UI/complete" ]; then
	git init --quiet "$CHAT_UI"
	git -C "$CHAT_UI" fetch --depth 1 "${CHAT_UI_REPOSITORY:-https://github.com/langchain-ai/agent-chat-ui}" "$commit"
	git -C "$CHAT_UI" checkout --quiet "$commit"
	pnpm --dir "$CHAT_UI" install --frozen-lockfile --ignore-scripts
	touch "$CHAT_UI/complete"
fi
npm test
