#!/bin/sh
# Fails if the balance, which is the last line of ./ledger, differs from the number of lines, or there are none.
set -eu
balance=$(tail -n 1 ledger) deposits=$(wc -l <ledger)
echo "balance ${balance:-0} after $deposits deposits"
[ "$deposits" -gt 0 ] && [ "${balance:-0}" -eq "$deposits" ]
