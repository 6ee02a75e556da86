#!/usr/bin/env bash
# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0
#
# Checks the chart, installs the .deb on three hosts, and starts deploy/compose.yaml: agents are
# asked questions while nodes die, move and lose their disks, and each is answered once. Then it
# runs deploy/test/langgraph.sh. Where no Docker engine runs, it starts one of its own for that time, as
# root. $1 is the folder for Python environments.
set -euo pipefail
cd "$(dirname "$0")/../.."
source deploy/test/poll.sh

temporary=$(mktemp -d) engine=
compose=(docker-compose)
if docker compose version >/dev/null 2>&1; then compose=(docker compose); fi
compose+=(-p hawser-check -f deploy/compose.yaml)

clean() {
	code=$?
	if [ $code != 0 ]; then "${compose[@]}" logs --tail 30 || true; fi
	"${compose[@]}" down -v --remove-orphans >/dev/null 2>&1 || true
	if [ "$engine" ]; then
		kill "$engine" || true
		wait "$engine" || true
	fi
	rm -rf "$temporary"
	exit $code
}
trap clean EXIT

source scripts/lib/python.sh
python=$(environment "$1" "$project_python" deploy/requirements.txt)/bin

say "checking the chart"
GOBIN="$temporary" "${GO:-go}" install helm.sh/helm/v3/cmd/helm@v3.22.2
PATH=$temporary:$PATH "$python/python" -B -m pytest -q -p no:cacheprovider deploy/kubernetes/test_chart.py

start_engine() {
	say "starting a Docker engine"
	# With ndots it answers by itself for a container that is gone, and asks no server outside.
	export DOCKER_HOST="unix://$temporary/socket"
	dockerd --host "$DOCKER_HOST" --data-root "$temporary/data" --exec-root "$temporary/exec" --pidfile "$temporary/pid" \
		--default-ulimit nofile=4096:4096 --dns-opt ndots:1 >"$temporary/log" 2>&1 &
	engine=$!
	until_true docker info || { tail -20 "$temporary/log"; exit 1; }
}
docker info >/dev/null 2>&1 || start_engine

say "building the packages"
own=$("${GO:-go}" env GOHOSTARCH)
ENGINE=docker "$python/python" deploy/packaging/release.py "$temporary/dist" "linux/$own" >/dev/null
ENGINE=docker "$python/python" deploy/packaging/images.py hawser-support >/dev/null
HAWSER_IMAGE=$(docker images --format '{{.Repository}}:{{.Tag}}' hawser)
export HAWSER_IMAGE

CGO_ENABLED=0 "${GO:-go}" build -trimpath -o "$temporary/support" ./examples/support
unshare --mount --net --pid --fork --kill-child --mount-proc deploy/test/hosts.sh "$temporary/hosts" "$temporary"/dist/*.deb "$temporary/support"

say "starting the cluster"
"${compose[@]}" up -d
ready() { curl -fsS --max-time 2 "http://127.0.0.1:$1/readyz"; }
all_ready() {
	for port in 7480 7490 7500; do until_true ready $port; done
	for port in 8080 8081; do until_true curl -fsS --max-time 2 "http://127.0.0.1:$port/ready"; done
}
all_ready
ask 8080
ask 8081

container() { "${compose[@]}" ps -q "$1"; }
if docker exec -e HAWSER_TOKEN_FILE= "$(container n1)" hawser agent list; then
	say "somebody without a token was served"
	exit 1
fi
docker cp "$(container n1):/etc/ssl/certs/ca-certificates.crt" "$temporary/authorities"
openssl storeutl -noout -text -certs "$temporary/authorities" | grep -c 'Subject:.*Amazon Root CA'

if [ "$engine" ]; then
	say "stopping the engine, as a reboot does"
	kill "$engine"
	wait "$engine" || true
	start_engine
	all_ready
	ask 8080
else
	say "SKIPPED: the reboot, because the Docker engine is not ours"
fi

for node in n1 n2 n3; do
	say "killing $node"
	docker kill "$(container $node)" >/dev/null
	for port in 8080 8081; do ask $port; done
	if [ $node = n2 ]; then # its address is another one's now
		docker run -d --rm --name hawser-check-other --network hawser-check_default hawser-support web 0.0.0.0:8080 >/dev/null
	fi
	docker start "$(container $node)" >/dev/null
	until_true ready $((7470 + 10 * ${node#n}))
	say "$node is back"
done
docker rm -f hawser-check-other >/dev/null

say "killing the process that answers"
docker kill "$(container desk-1)" >/dev/null
ask 8080
docker start "$(container desk-1)" >/dev/null
docker kill "$(container web-1)" >/dev/null
until_true docker exec "$(container desk-2)" /support probe http://web:8080/ready
docker start "$(container web-1)" >/dev/null
healthy() { [ "$(docker inspect --format '{{.State.Health.Status}}' "$(container "$1")")" = healthy ]; }
for agent in desk-1 desk-2 web-1 web-2; do until_true healthy $agent; done

say "taking the disk of n3"
"${compose[@]}" rm -sf n3 >/dev/null
docker volume rm hawser-check_n3 >/dev/null
"${compose[@]}" up -d n3
until_true ready 7500
ask 8081
members=$(docker exec "$(container n3)" hawser cluster members)
grep -E 'n3-.* standby|n3-.* voter' <<<"$members" || { echo "$members"; exit 1; }
say "$number questions, $number answers"
"${compose[@]}" down -v >/dev/null

if ! docker compose version >/dev/null 2>&1; then
	say "installing Compose 2, which Debian 12 lacks"
	micromamba create --quiet --yes --prefix "$temporary/compose" --channel conda-forge docker-compose=2
	export DOCKER_CONFIG=$temporary/docker
	install -D "$temporary/compose/bin/docker-compose" "$DOCKER_CONFIG/cli-plugins/docker-compose"
fi
bash deploy/test/langgraph.sh "$python/python"
