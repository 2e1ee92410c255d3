"""A key-value driver without a server. Its arguments name a misbehaviour and the request that triggers it."""

import json
import subprocess
import sys
import time

mistake, trigger = [*sys.argv[1:], "", ""][:2]
for line in sys.stdin:
    request = json.loads(line)
    value = {"protocol": 1, "capabilities": ["key-value"]} if request["op"] == "hello" else None
    response = {"id": request["id"], "type": "ok", "value": value}
    if request["op"] == trigger:
        print("my last words", file=sys.stderr, flush=True)
        if mistake == "exit":
            sys.exit(7)
        elif mistake == "hang":
            time.sleep(600)
        elif mistake == "chat":
            print("connecting...")
        elif mistake == "twice":
            print(json.dumps(response))
        elif mistake == "flood":
            print("x" * (17 << 20))
        elif mistake == "detach":
            response["value"] = subprocess.Popen(["sleep", "600"], start_new_session=True).pid
        elif mistake == "unsupported":
            response |= {"type": "fail", "code": "unsupported"}
    print(json.dumps(response), flush=True)
