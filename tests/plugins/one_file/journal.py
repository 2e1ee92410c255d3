"""journal: nodes that share one SQLite file, with logs, a change feed, admin actions and a list of
members.
"""

import contextlib
import json
import socket
import sqlite3
import sys
import time
from pathlib import Path

from chaos_harness import DefiniteFailure

settings = {"file": "", "skip": 0}
"""With `skip`, readers and watchers miss every row whose number it divides."""
admin_actions = ["compact"]
watch_deletes = True


def start(node):
    listen = (
        f"import socket; s = socket.create_server(('{node.host}', {node.port}))\n"
        "while True: s.accept()[0].close()"
    )
    if "chaos-trial-" not in node.data:
        with Path(f"{node.settings['file']}.starts").open("a") as starts:
            print(node.name, node.joining, *node.members, file=starts)
    return [sys.executable, "-c", listen]


def query(node, statement, *parameters):
    socket.create_connection((node.host, node.port), timeout=2).close()
    with contextlib.closing(sqlite3.connect(node.settings["file"], timeout=30, isolation_level=None)) as db:
        db.execute("pragma synchronous = off")
        return db.execute(statement, parameters).fetchall()


def form(nodes):
    query(nodes[0], "create table rows (number integer primary key, name, value)")
    query(nodes[0], "create table actions (action, node, members)")


def get(node, key):
    found = query(node, "select value from rows where name = ? order by number desc limit 1", key)
    return json.loads(found[0][0]) if found else None


def put(node, key, value):
    return query(node, "insert into rows values (null, ?, ?) returning number", key, json.dumps(value))[0][0]


def delete(node, key):
    return put(node, key, None)


append_record = put


def read_rows(node, first, name):
    rows = query(node, "select * from rows where number >= ? and name like ? order by number", first, name)
    skip = node.settings["skip"]
    return [(number, key, json.loads(value)) for number, key, value in rows if not skip or number % skip]


def read_records(node, log, offset):
    return [(number, value) for number, _, value in read_rows(node, offset, log)]


def watch(node, revision):
    while True:
        for change in read_rows(node, revision, "%"):
            yield change
            revision = change[0] + 1
        time.sleep(0.05)


def compact(node):
    """discard nothing"""
    query(node, "insert into actions values ('compact', ?, '')", node.name)


def add_member(members, node):
    query(
        members[0], "insert into actions values ('add', ?, ?)", node.name, " ".join(m.name for m in members)
    )


def remove_member(members, node):
    if len(members) < 2:
        raise DefiniteFailure("too few members")
    query(
        members[0],
        "insert into actions values ('remove', ?, ?)",
        node.name,
        " ".join(m.name for m in members),
    )
