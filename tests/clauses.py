"""A pytest plugin that removes one clause at a time from the source, and names a test that then fails.

    pytest -p tests.clauses --clauses harness/impact --clauses-since main -m "not real" tests/harness/impact

A clause is an operand of `and`, `or`, `min` or `max`, the filter of a comprehension, or a conditional branch.
No file is changed. Each removal replaces one function's code in a forked process, which runs the tests in
which the clause decided something, the quickest first. A test that runs the code in another process does
not count.
"""

import ast
import gc
import importlib
import os
import re
import signal
import subprocess
import time
import types
from collections import Counter, defaultdict
from pathlib import Path
from typing import NamedTuple

import pytest
from _pytest.runner import runtestprotocol

NEEDED, UNTESTED, UNDECIDING = "needed", "no test fails", "decides in no test"
SLOWDOWN, MIN_LIMIT_S = 3, 5
"""A test may take this many times its usual CPU time. Without a limit, a removed exit would loop forever."""
FUNCTION = (ast.FunctionDef, ast.AsyncFunctionDef)
WATCHER = "_watch_clause"


class Edit(NamedTuple):
    """A clause, with the node, the field and the new value that remove it."""

    clause: ast.expr
    node: ast.AST
    field: str
    value: object
    neutral: bool | None
    """The truth value with which the clause decides nothing, if there is one."""


class Removal(NamedTuple):
    path: Path
    clause: ast.expr
    function: types.FunctionType
    code: types.CodeType
    """The function's code without the clause."""
    watched: types.CodeType
    """The function's code, in which each clause reports its value."""

    @property
    def lines(self):
        return range(self.clause.lineno, self.clause.end_lineno + 1)

    @property
    def place(self):
        return locate(self.path, self.clause)


def locate(path, clause):
    return str(path), clause.lineno, clause.col_offset, clause.end_lineno, clause.end_col_offset


def pytest_addoption(parser):
    group = parser.getgroup("clauses")
    group.addoption("--clauses", required=True, help="source files or directories, separated by commas")
    group.addoption("--clauses-since", metavar="REF", help="only the lines that differ from this revision")
    group.addoption("--clauses-out", type=Path, help="write a row for each clause, and resume from this file")


def list_edits(function):
    conditions = set()
    for node in ast.walk(function):
        # The walk reaches a node before its parts, so an `and` or `or` knows whether only its truth matters.
        conditions.update([node.test] if isinstance(node, (ast.If, ast.IfExp, ast.While)) else ())
        conditions.update(node.ifs if isinstance(node, ast.comprehension) else ())
        conditions.update([node.operand] if isinstance(getattr(node, "op", None), ast.Not) else ())
        if isinstance(node, ast.BoolOp):
            conditions.update(node.values if node in conditions else node.values[:-1])
            is_and = isinstance(node.op, ast.And)
            for value in node.values:
                rest = [ast.Constant(is_and), *_omit(value, node.values)]
                yield Edit(value, node, "values", rest, is_and if value in conditions else None)
        elif isinstance(node, (ast.If, ast.IfExp)) and not isinstance(node.test, ast.BoolOp):
            yield Edit(node.test, node, "test", ast.Constant(False), False)
        elif isinstance(node, ast.comprehension):
            for test in node.ifs:
                if not isinstance(test, ast.BoolOp):
                    yield Edit(test, node, "ifs", _omit(test, node.ifs), True)
        elif isinstance(node, ast.Call) and getattr(node.func, "id", "") in ("min", "max"):
            for value in node.args if len(node.args) > 1 else ():
                # The rest goes into a list, because a single argument would be taken for a collection.
                yield Edit(value, node, "args", [ast.List(_omit(value, node.args), ast.Load())], None)


class _Watch(ast.NodeTransformer):
    """Passes the value of each clause through the function `WATCHER`."""

    def __init__(self, path, edits):
        self.path, self.neutral = path, {edit.clause: edit.neutral for edit in edits}

    def visit(self, node):
        if node not in self.neutral:
            return self.generic_visit(node)
        # A clause that assigns a name is needed whatever its value.
        assigns = any(isinstance(part, ast.NamedExpr) for part in ast.walk(node))
        facts = ast.Constant(locate(self.path, node)), ast.Constant(None if assigns else self.neutral[node])
        node = self.generic_visit(node)
        is_starred = isinstance(node, ast.Starred)
        call = ast.Call(ast.Name(WATCHER, ast.Load()), [*facts, node.value if is_starred else node], [])
        return ast.copy_location(ast.Starred(call, ast.Load()) if is_starred else call, node)


def _omit(node, nodes):
    return [other for other in nodes if other is not node]


def list_removals(path):
    """Yield the removal of each clause in the functions and methods of a file."""
    module = _import(path)
    live = {
        (each.__code__.co_name, each.__code__.co_firstlineno): each
        for each in gc.get_objects()
        if type(each) is types.FunctionType and each.__code__.co_filename == module.__file__
    }

    def build(tree):
        return compile(ast.fix_missing_locations(tree), module.__file__, "exec", dont_inherit=True)

    tree = ast.parse(path.read_text())
    watched = build(_Watch(path, list_edits(tree)).visit(tree))
    tree = ast.parse(path.read_text())
    members = [
        inner for outer in tree.body for inner in (outer.body if isinstance(outer, ast.ClassDef) else [outer])
    ]
    for function in (member for member in members if isinstance(member, FUNCTION)):
        key = function.name, min(each.lineno for each in (function, *function.decorator_list))
        for clause, node, field, value, _ in list(list_edits(function)):
            original = getattr(node, field)
            setattr(node, field, value)
            compiled = build(tree)
            setattr(node, field, original)
            yield Removal(path, clause, live[key], _find_code(compiled, key), _find_code(watched, key))


def _import(path):
    name = ".".join(path.with_suffix("").parts).removesuffix(".__init__")
    is_ours = (Path("src/chaos_harness") / path).exists()
    return importlib.import_module(f"chaos_harness.{name}" if is_ours else name)


def _find_code(code, key):
    if (code.co_name, code.co_firstlineno) == key:
        return code
    inner = (_find_code(each, key) for each in code.co_consts if isinstance(each, types.CodeType))
    return next(filter(None, inner), None)


def list_changed_lines(path, revision):
    def git(*arguments):
        return subprocess.check_output(["git", *arguments, "--", path], text=True)

    if not git("ls-files"):
        return set(range(1, len(path.read_text().splitlines()) + 1))
    hunks = re.findall(r"^@@ \S+ \+(\d+)(?:,(\d+))?", git("diff", "--unified=0", revision), re.MULTILINE)
    return {line for start, count in hunks for line in range(int(start), int(start) + int(count or 1))}


def passes(item):
    return not any(report.failed for report in runtestprotocol(item, log=False, nextitem=None))


def watch_tests(items, removals):
    """Run the tests. Return those in which each clause decided something, and the CPU time of each test."""
    deciding, seconds, decided = defaultdict(list), {}, set()

    def watch(place, neutral, value):
        if neutral is None or bool(value) != neutral:
            decided.add(place)
        return value

    originals = {removal.function: removal.function.__code__ for removal in removals}
    for removal in removals:
        removal.function.__globals__[WATCHER] = watch
        removal.function.__code__ = removal.watched
    for item in items:
        decided.clear()
        began = time.process_time()
        has_passed = passes(item)
        seconds[item] = time.process_time() - began
        # A test that fails anyway would make every clause that it reaches look needed.
        if not has_passed:
            print(f"ignored, because it fails with all clauses: {item.nodeid}")
            continue
        for place in decided:
            deciding[place].append(item)
    for function, code in originals.items():
        function.__code__ = code
    return deciding, seconds


def find_failing_test(removal, items, seconds):
    reader, writer = os.pipe()
    if not (child := os.fork()):
        try:
            removal.function.__code__ = removal.code
            for item in items:
                os.write(writer, f"{item.nodeid}\n".encode())
                signal.setitimer(signal.ITIMER_PROF, max(MIN_LIMIT_S, SLOWDOWN * seconds[item]))
                if not passes(item):
                    os._exit(1)
            os._exit(0)
        finally:
            os._exit(1)
    os.close(writer)
    with open(reader) as started:
        names = started.read().splitlines()
    return names[-1] if os.waitpid(child, 0)[1] else None


def select_removals(option):
    given = [Path(each) for each in option.clauses.split(",")]
    if missing := [str(path) for path in given if not path.exists()]:
        raise pytest.UsageError(f"--clauses: {missing[0]} does not exist; give a path below the repository")
    for path in (
        file for each in given for file in (sorted(each.rglob("*.py")) if each.is_dir() else [each])
    ):
        changed = list_changed_lines(path, option.clauses_since) if option.clauses_since else None
        if changed is None or changed:
            yield from (each for each in list_removals(path) if changed is None or changed & {*each.lines})


def name_removals(removals):
    """Return the removals by a name that survives changes to other lines of their file."""
    named, counts = {}, Counter()
    for removal in removals:
        name = str(removal.path), removal.function.__qualname__, ast.unparse(removal.clause)
        counts[name] += 1
        named[*name, str(counts[name])] = removal
    return named


@pytest.hookimpl(tryfirst=True)
def pytest_runtestloop(session):
    out = session.config.option.clauses_out
    rows = [line.split("\t") for line in out.read_text().splitlines()] if out and out.exists() else []
    known = {tuple(row[2:6]): row[6] for row in rows if row[0] == NEEDED}
    removals = name_removals(select_removals(session.config.option))
    unknown = [removal for name, removal in removals.items() if name not in known]
    deciding, seconds = watch_tests(session.items if unknown else [], unknown)

    counts = Counter()
    gc.freeze()
    with open(out or os.devnull, "w", buffering=1) as table:
        for name, removal in removals.items():
            items = sorted(deciding[removal.place], key=seconds.get)
            test = known.get(name) or (items and find_failing_test(removal, items, seconds))
            state = NEEDED if test else UNTESTED if items else UNDECIDING
            counts[state] += 1
            print(state, removal.clause.lineno, *name, test or "", sep="\t", file=table)
            if not test:
                print(f"{removal.path}:{removal.clause.lineno}: {state}: {name[2]}", flush=True)
    print(
        f"{len(removals)} clauses:",
        ", ".join(f"{counts[each]} {each}" for each in (NEEDED, UNTESTED, UNDECIDING)),
    )
    session.testsfailed = len(removals) - counts[NEEDED]
    return True
