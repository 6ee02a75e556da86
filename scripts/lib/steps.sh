# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0
#
# For scripts that run make targets as steps, and report all of them at the end.

report=$(mktemp -d)
trap 'rm -rf "$report"' EXIT
touch "$report/times" "$report/finished"
planned=() lanes=()

run_step() { # "TARGET [VARIABLE=VALUE]...": each line of its output begins with that text, because steps may run side by side
	local name=$1 began=$SECONDS result=passed log TIMEFORMAT='%0U + %0S'
	log=$(mktemp "$report/XXXXXX")
	echo "== make $name"
	# In a subshell, time does not count the lanes that end meanwhile.
	(time ${NICE:+nice -n "$NICE"} make $name 2>&1 | sed -u "s|^|$name: |" | tee "$log") 2>"$log.cpu" || result=FAILED
	printf '== %-6s %4d s (CPU %4d s)  make %s\n' $result $((SECONDS - began)) $(($(tail -n 1 "$log.cpu"))) "$name" | tee -a "$report/times"
	[ $result = passed ] || mv "$log" "$log.failed"
	echo "$name" >>"$report/finished"
}

steps() { # STEPS: runs them one after the other, also after a failure
	local each
	planned+=("$@")
	for each; do run_step "$each"; done
}

lane() { # STEPS: the same in the background, beside the other lanes.
	planned+=("$@")
	steps "$@" &
	lanes[$!]=$1
}

summary() { # waits for all lanes, prints the time of each step and the failures, and fails unless every step has passed
	local log name pid
	for pid in "${!lanes[@]}"; do # a lane's shell may have died
		wait "$pid" || echo "== FAILED with code $?: the lane that begins with make ${lanes[pid]}" >>"$report/times"
	done
	for name in "${planned[@]}"; do
		grep -qxF -- "$name" "$report/finished" || echo "== FAILED without a result: make $name" >>"$report/times"
	done
	echo
	cat "$report/times"
	printf '== in all %4d s\n' $SECONDS
	grep -q FAILED "$report/times" || return 0
	compgen -G "$report/*.failed" >/dev/null || return 1
	printf '\n== the last lines of each failed step\n'
	tail -q -n 60 "$report"/*.failed
	printf '\n== the first failed test of each step\n' # go test lists every later package after it
	for log in "$report"/*.failed; do
		grep -E -m1 -A12 -e '--- FAIL|DATA RACE|panic: |fatal error: |: (FAIL|FAILED|BROKEN|not ok)\b' "$log" || tail -n 13 "$log"
	done | cut -c1-300
	return 1
}
