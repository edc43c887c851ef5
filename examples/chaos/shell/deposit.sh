#!/bin/sh
# Adds 1 to the balance, which is the last line of ./ledger. Without --fence, it can lose updates.
# Usage: semanode lock account --ttl 2s -- ./deposit.sh [--fence]
set -eu
mode=${1:-}
touch ledger

# fence fails if ./tokens has a higher token. Otherwise it blocks other callers until its subshell exits.
fence() {
	[ "$mode" = --fence ] || return 0
	exec 9>>tokens
	flock 9 || return
	highest=$(tail -n 1 tokens) || return
	[ "$SEMA_TOKEN" -ge "${highest:-0}" ] || { echo "token $SEMA_TOKEN is stale" >&2; return 1; }
	echo "$SEMA_TOKEN" >&9 # append, because a kill during a rewrite could leave the file empty
}

balance=$(fence && tail -n 1 ledger) # fence the read too, or the previous holder could write after it
sleep 0.5                            # slow work
(fence && echo $((${balance:-0} + 1)) >>ledger)
