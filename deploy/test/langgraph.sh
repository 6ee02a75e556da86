#!/usr/bin/env bash
# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0
#
# deploy/test/langgraph.sh PYTHON: types the commands for Docker and Compose of docs/langgraph-production.md in a copy
# of the example, and deploys a second release while users chat. deploy/test/deploy.sh provides the engine, Compose 2 or newer,
# and $HAWSER_IMAGE. No image is pulled: a copy of PYTHON replaces the Dockerfile's base image.
set -euo pipefail
cd "$(dirname "$0")/../.."
source deploy/test/poll.sh

python=$1 HAWSER=$PWD temporary=$(mktemp -d)
PATH=$(dirname "$python"):$PATH
export COMPOSE_PROJECT_NAME=hawser-check-langgraph APP_IMAGE=hawser-check-langgraph PYTHONDONTWRITEBYTECODE=1
users=$COMPOSE_PROJECT_NAME-users

clean() {
	code=$?
	if [ $code != 0 ]; then docker compose logs --tail 30 || true; fi
	docker rm -f $users >/dev/null 2>&1 || true
	docker compose down -v --timeout 1 >/dev/null 2>&1 || true
	rm -rf "$temporary"
	exit $code
}
trap clean EXIT

type_section() { # HEADING: runs the section's first block, with the test's own images
	local block
	say "$1"
	block=$(PYTHONPATH=$HAWSER/deploy/kubernetes "$python" -c 'import harness, sys; print(harness.manual(sys.argv[1])[0])' "$1")
	eval "${block/--tag langgraph-app/--tag $APP_IMAGE --build-arg PYTHON_IMAGE=registry.example/python:1}"
}

fail() {
	say "$*"
	exit 1
}

"$python" deploy/kubernetes/langgraph_images.py base "$temporary"
docker load --quiet --input "$temporary/base.tar"
cp -r sdk/python/examples/langgraph_server "$temporary/project"
cd "$temporary/project"
rm -rf .env wheels
# With a long TTL, a pause of a busy host repeats no step.
sed -i 's/\[--grace/[--ttl=30, --grace/' compose.yaml

type_section "Set the secrets"
mkdir -p langgraph.hawser
type_section "Build the image"
files=$(docker run --rm --entrypoint python $APP_IMAGE -c 'import os; print(*os.listdir(), sep="\n")')
if grep -xF -e .env -e langgraph.hawser <<<"$files"; then fail "the image contains secrets or data"; fi

type_section "Start with Compose"
status=$(curl -s -o /dev/null -w '%{http_code}' http://127.0.0.1:8002/threads -d '{}')
[ "$status" = 401 ] || fail "a request without a key got $status"

docker run -d --name $users --network ${COMPOSE_PROJECT_NAME}_default --env-file .env --entrypoint python \
	$APP_IMAGE -c "$(<"$HAWSER/deploy/kubernetes/users.py")" >/dev/null
users_are_ready() { docker logs $users | grep -x ready; }
until_true users_are_ready

say "deploying a release that cannot start"
second=$(docker compose ps -q server-2)
echo 'import a_missing_package' >chat.py
type_section "Build the image"
if type_section "Deploy with Compose"; then fail "the deploy succeeded"; fi
[ "$(docker compose ps -q server-2)" = "$second" ] || fail "the deploy stopped the second server"

say "deploying the second release"
cp ../chat.py .
type_section "Build the image"
type_section "Deploy with Compose"

say "killing n1"
docker compose kill n1
docker stop -t 180 $users >/dev/null
docker logs $users
[ "$(docker wait $users)" = 0 ] || fail "a user has seen an error or a wrong result"
