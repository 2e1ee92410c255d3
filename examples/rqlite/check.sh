#!/bin/sh
# Fails if a value is stored more than once, and prints each such value with its row IDs.
set -e
response=$(curl -fsSG "http://127.0.0.1:${NODE1_PORT:-4011}/db/query?level=strong" --data-urlencode \
    "q=SELECT value, group_concat(id) AS ids FROM events GROUP BY value HAVING count(*) > 1")
echo "$response" | python3 -c '
import json, sys
[result] = json.load(sys.stdin)["results"]
for value, ids in result.get("values", []):
    print(value, "is stored in the rows", ids)
sys.exit(result.get("error") or "values" in result)'
