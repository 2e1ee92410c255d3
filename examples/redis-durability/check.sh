#!/bin/sh
# Fails if Redis lacks a member that it has acknowledged.
acknowledged="acknowledged/${COMPOSE_PROJECT_NAME:-default}"
lost=$(docker compose exec -T redis redis-cli SMEMBERS members | grep -cvxFf - "$acknowledged")
echo "$lost acknowledged writes are lost"
test "$lost" = 0
