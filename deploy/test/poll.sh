# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0
#
# For scripts that test deployments.

say() { printf '[%3ds] %s\n' "$SECONDS" "$*"; }

until_true() { # COMMAND...: repeats a command until it succeeds, for as long as a busy machine may need
	local end=$((SECONDS + 180))
	until "$@" >/dev/null 2>&1; do
		if [ $SECONDS -ge $end ]; then
			say "not so within 180 s: $*"
			"$@"
			return 1
		fi
		sleep 0.2
	done
}

number=0
ask() { # PORT: asks the next question, and checks that it is answered as the next one
	number=$((number + 1))
	local answer begin=$EPOCHREALTIME
	answer=$(curl -fsS --max-time 30 "http://127.0.0.1:$1/ask/alice" -d "question $number")
	case "$answer" in
	"$number. "*"\"question $number\""*) ;;
	*) say "question $number was answered with: $answer"; return 1 ;;
	esac
	say "answered after $(((${EPOCHREALTIME/./} - ${begin/./}) / 1000)) ms"
}
