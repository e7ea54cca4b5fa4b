#!/bin/sh
# Stands in for a solver: it accepts the model of the axioms, and decides no other query.
answer=unknown
while read -r line; do
    case $line in *distinct*) answer=sat ;; esac
done
echo "$answer"
