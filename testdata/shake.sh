#!/usr/bin/env bash
# Runs a program as a busy machine would: every few seconds it stands still for up to
# 0.8 s, and all that it has started with it. For go test -exec: see make shaken.
set -m # a process group of its own
"$@" &
pid=$!
set +m
trap 'kill -CONT -- -$pid; kill -- -$pid' INT TERM
(
	while sleep "$((RANDOM % 3)).$((RANDOM % 10))" && kill -STOP -- -$pid; do
		sleep "0.$((1 + RANDOM % 8))"
		kill -CONT -- -$pid
	done
) >/dev/null 2>&1 &
wait $pid
