#!/bin/sh
# Fails if the balance, which is the last line of ./ledger, differs from the number of lines.
set -eu
balance=$(tail -n 1 ledger) deposits=$(wc -l <ledger)
echo "balance ${balance:-0} after $deposits deposits"
[ "${balance:-0}" -eq "$deposits" ]
