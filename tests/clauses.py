"""A pytest plugin that removes one clause at a time from the source, and names a test that then fails.

    pytest -p tests.clauses --clauses harness/impact --clauses-since main -m "not real" tests/harness/impact

A clause is an operand of `and`, `or`, `min` or `max`, the filter of a comprehension, or a conditional branch.
No file is changed. Each removal replaces one function's code in a forked process, which runs the tests that
reach the clause, the quickest first. Code that a test runs in another process keeps its clauses.
"""

import ast
import gc
import importlib
import os
import re
import signal
import subprocess
import sys
import time
import types
from collections import Counter, defaultdict
from pathlib import Path
from typing import NamedTuple

import pytest
from _pytest.runner import runtestprotocol

NEEDED, UNTESTED, UNREACHED = "needed", "no test fails", "not reached"
SLOWDOWN, MIN_LIMIT_S = 3, 5
"""A test may take this many times its usual CPU time. Without a limit, a removed exit would loop forever."""
FUNCTION = (ast.FunctionDef, ast.AsyncFunctionDef)


class Removal(NamedTuple):
    path: Path
    clause: ast.expr
    function: types.FunctionType
    code: types.CodeType
    """The function's code without the clause."""

    @property
    def lines(self):
        return range(self.clause.lineno, self.clause.end_lineno + 1)


def pytest_addoption(parser):
    group = parser.getgroup("clauses")
    group.addoption("--clauses", required=True, help="source files or directories, separated by commas")
    group.addoption("--clauses-since", metavar="REF", help="only the lines that differ from this revision")
    group.addoption("--clauses-out", type=Path, help="write a row for each clause, and resume from this file")


def list_edits(function):
    """Yield each clause, with the node, the field and the new value that remove it."""
    for node in ast.walk(function):
        if isinstance(node, ast.BoolOp):
            neutral = ast.Constant(isinstance(node.op, ast.And))
            for value in node.values:
                yield value, node, "values", [neutral, *_omit(value, node.values)]
        elif isinstance(node, (ast.If, ast.IfExp)) and not isinstance(node.test, ast.BoolOp):
            yield node.test, node, "test", ast.Constant(False)
        elif isinstance(node, ast.comprehension):
            for test in node.ifs:
                if not isinstance(test, ast.BoolOp):
                    yield test, node, "ifs", _omit(test, node.ifs)
        elif isinstance(node, ast.Call) and getattr(node.func, "id", "") in ("min", "max"):
            for value in node.args if len(node.args) > 1 else ():
                # A single argument would be taken for a collection.
                yield value, node, "args", 2 * _omit(value, node.args)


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
    tree = ast.parse(path.read_text())
    members = [
        inner for outer in tree.body for inner in (outer.body if isinstance(outer, ast.ClassDef) else [outer])
    ]
    for function in (member for member in members if isinstance(member, FUNCTION)):
        key = function.name, min(each.lineno for each in (function, *function.decorator_list))
        for clause, node, field, value in list(list_edits(function)):
            original = getattr(node, field)
            setattr(node, field, value)
            compiled = compile(ast.fix_missing_locations(tree), module.__file__, "exec", dont_inherit=True)
            setattr(node, field, original)
            yield Removal(path, clause, live[key], _find_code(compiled, key))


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


def trace_tests(items, files):
    """Run the tests. Return those that reach each line of the files, and the CPU time of each test."""
    reaching, seconds, reached = defaultdict(set), {}, set()

    def trace(frame, event, argument):
        if frame.f_code.co_filename not in files:
            return None
        reached.add((frame.f_code.co_filename, frame.f_lineno))
        return trace

    for item in items:
        reached.clear()
        began = time.process_time()
        sys.settrace(trace)
        has_passed = passes(item)
        sys.settrace(None)
        seconds[item] = time.process_time() - began
        # A test that fails anyway would make every clause that it reaches look needed.
        if not has_passed:
            print(f"ignored, because it fails with all clauses: {item.nodeid}")
            continue
        for line in reached:
            reaching[line].add(item)
    return reaching, seconds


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
    files = {each.code.co_filename for name, each in removals.items() if name not in known}
    reaching, seconds = trace_tests(session.items if files else [], files)

    counts = Counter()
    gc.freeze()
    with open(out or os.devnull, "w", buffering=1) as table:
        for name, removal in removals.items():
            items = {item for line in removal.lines for item in reaching[removal.code.co_filename, line]}
            ordered = sorted(items, key=seconds.get)
            test = known.get(name) or (ordered and find_failing_test(removal, ordered, seconds))
            state = NEEDED if test else UNTESTED if items else UNREACHED
            counts[state] += 1
            print(state, removal.clause.lineno, *name, test or "", sep="\t", file=table)
            if not test:
                print(f"{removal.path}:{removal.clause.lineno}: {state}: {name[2]}", flush=True)
    print(
        f"{len(removals)} clauses:",
        ", ".join(f"{counts[each]} {each}" for each in (NEEDED, UNTESTED, UNREACHED)),
    )
    session.testsfailed = len(removals) - counts[NEEDED]
    return True
