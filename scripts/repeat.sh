#!/usr/bin/env bash
# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0
#
# scripts/repeat.sh PATTERN COMMAND...: repeats the command as if the machine were busy, and stops at the first failure.
# A run also fails if no line of its output matches PATTERN, a regular expression for a passed test.
#   COUNT   the number of runs (20)
#   LOAD    the number of processes that use CPU time meanwhile (two per core)
#   PAUSE   the milliseconds for which all processes of the command stop, at random moments (1500)
set -euo pipefail
: "${COUNT:=20}" "${LOAD:=$((2 * $(getconf _NPROCESSORS_ONLN)))}" "${PAUSE:=1500}"
for name in COUNT LOAD PAUSE; do
	if [[ ! ${!name} =~ ^(0|[1-9][0-9]{0,5})$ || $COUNT = 0 ]]; then
		echo "$name=${!name} is invalid: COUNT must be a positive whole number, and LOAD and PAUSE may also be 0" >&2
		exit 2
	fi
done
RANDOM=${TEST_SEED:-1}
log=$(mktemp) running= loads=() paused=() family=()

sleep_ms() { sleep "$(printf '%d.%03d' $(($1 / 1000)) $(($1 % 1000)))"; }

# Parents stop first, so that a test cannot freeze a child between the check of the child's state and its pause.
pause() { # stops the command and its descendants. "family" lists them all, and "paused" those that were running.
	local parents=$running processes pid parent state children
	family=("$running") paused=("$running")
	kill -STOP "$running" 2>/dev/null || return 0
	while [ -n "$parents" ]; do
		processes=$(ps -A -o pid= -o ppid= -o stat=) children=
		while read -r pid parent state; do
			[[ " $parents " == *" $parent "* ]] || continue
			children+=" $pid" family+=("$pid")
			[[ $state != T* ]] || continue
			paused=("$pid" "${paused[@]}")
			kill -STOP "$pid" 2>/dev/null || true # the process may have exited
		done <<<"$processes"
		parents=$children
	done
}

clean_up() {
	family=()
	[ -z "$running" ] || pause
	{ kill -KILL "${family[@]}" "${loads[@]}" || true; wait; } 2>/dev/null
	rm -f "$log"
}
trap clean_up EXIT

runs_for() { # MILLISECONDS: waits that long, and fails as soon as the command has exited
	local waited
	for ((waited = 0; waited <= $1; waited += 100)); do
		sleep_ms 100
		kill -0 "$running" 2>/dev/null || return
	done
}

fail() {
	cat "$log"
	echo "run $run of $COUNT $1" >&2
	exit 1
}

for ((i = 0; i < LOAD; i++)); do
	while kill -0 $$ 2>/dev/null; do :; done & # ends even if this script is killed
	loads+=($!)
done

for ((run = 1; run <= COUNT; run++)); do
	began=$SECONDS pauses=0 code=0
	(trap - INT QUIT; exec "${@:2}") >"$log" 2>&1 & # by default, a background command would ignore these signals
	running=$!
	# The intervals grow, so that leases can expire: a pause can cause an election, and a new leader restarts every TTL.
	while ((PAUSE > 0)) && runs_for $((RANDOM % 5000 * (pauses + 1))); do
		pause
		sleep_ms "$PAUSE"
		kill -CONT "${paused[@]}" 2>/dev/null || true
		pauses=$((pauses + 1))
	done
	wait "$running" || code=$?
	running=
	[ $code = 0 ] || fail "failed with code $code (pauses: $pauses)"
	grep -qE -- "$1" "$log" || fail "passed no test: check the name, and that the test is not skipped"
	echo "run $run of $COUNT passed in $((SECONDS - began)) s (pauses: $pauses)"
done
