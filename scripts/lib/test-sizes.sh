# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0
#
# For scripts that select Go tests by their size.

marked() { # Medium | Long: prints the folder and the name of each Go test that calls that function of testutil
	git grep -lF "testutil.$1(t)" -- '*_test.go' | xargs awk -v size="$1" '
		/^func / { name = $2; sub(/\(.*/, "", name) }
		index($0, "testutil." size "(t)") {
			folder = "./" FILENAME; sub(/\/[^\/]*$/, "", folder)
			if (name ~ /^Test/) print folder, name
			else if (size == "Long") { print FILENAME ": call testutil.Long in the test function itself" >"/dev/stderr"; exit 1 }
		}' | LC_ALL=C sort -u
}

in_folders() { # copies the lines that begin with a path in or below a folder of the list $FOLDERS, and of none in the list $EXCEPT
	awk -v only="${FOLDERS:-}" -v except="${EXCEPT:-}" '
		function is_below(list, folders, i) {
			for (i = split(list, folders, ","); i > 0; i--) if (index($1 "/", "./" folders[i] "/") == 1) return 1
			return 0
		}
		(only == "" || is_below(only)) && !is_below(except)' |
		grep . || { echo "no such test is in the selected folders" >&2 && return 1; }
}
