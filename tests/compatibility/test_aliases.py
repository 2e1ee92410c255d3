"""The modules, names and signatures of releases 0.2 to 0.5 still work."""

import pickle
import subprocess
import sys
from importlib import import_module
from pathlib import Path

import api_snapshot
import pytest

from chaos_harness import compat
from chaos_harness.aliases import MODULES, NAMES

RELEASED = Path(__file__).parents[1] / "released"
RENAMED_MEMBERS = [
    (module, *old.split("."), new)
    for module, names in NAMES.items()
    for old, new in names.items()
    if "." in old
]


def run_python(*arguments):
    return subprocess.run([sys.executable, *arguments], capture_output=True, text=True, check=False)


def test_every_released_name_resolves_with_a_compatible_signature():
    done = run_python(api_snapshot.__file__, "check", *sorted(RELEASED.glob("*/api.txt")))
    assert (done.returncode, done.stdout) == (0, ""), done.stderr


@pytest.mark.long
def test_a_run_does_not_load_the_alias_table(tmp_path):
    done = run_python(
        "-c",
        "import sys, chaos_harness as chaos\n"
        "from chaos_harness.harness.cli import main\n"
        f"chaos.run(system='quorum', workload='register', time_limit='1s', out={str(tmp_path)!r})\n"
        "print('chaos_harness.aliases' in sys.modules)",
    )
    assert done.stdout == "False\n", done.stderr


def test_the_snapshot_check_finds_a_missing_name_and_a_changed_signature():
    lines = [
        "chaos_harness.nowhere",
        "chaos_harness.harness.api.registry",
        " gone",
        " load(group title)",
        " load(group name)",
    ]
    assert list(api_snapshot.find_incompatibilities(lines)) == [
        "chaos_harness.nowhere: no such module",
        "chaos_harness.harness.api.registry: gone is missing",
        "chaos_harness.harness.api.registry: load(group title) now takes ['group', 'name']",
    ]


@pytest.mark.parametrize(
    ("old", "new", "compatible"),
    [
        ("a b=", "a b= c=", True),
        ("a * b", "a * c= b=", True),
        ("a b=", "a b", False),
        ("a b", "b a", False),
        ("a b", "a * b", False),
        ("a", "a b", False),
        ("a **", "a", False),
    ],
)
def test_signature_compatibility(old, new, compatible):
    assert api_snapshot.accepts_same_calls(old.split(), new.split()) is compatible


def test_no_old_module_name_is_reused():
    root = Path(__file__).parents[2]
    paths = [root / old.replace(".", "/") for old in MODULES]
    paths += [root / module.replace(".", "/") / old for module, names in NAMES.items() for old in names]
    assert [p for p in paths if p.with_suffix(".py").exists() or (p / "__init__.py").exists()] == []


@pytest.mark.long
def test_an_old_module_is_the_current_module_however_it_is_imported():
    done = run_python(
        "-c",
        "from chaos_harness.systems.program import there\n"
        "from chaos_harness.harness import compiled\n"
        "import chaos_harness.systems.kafka.client\n"
        "from chaos_harness.harness.nodes.process import *\n"
        "print(there.__name__, compiled.__name__, chaos_harness.systems.kafka.client.__name__, "
        "NodeFile.__module__)",
    )
    assert done.stdout.split() == [
        "chaos_harness.systems.app.existing_cluster",
        "chaos_harness.harness.native",
        "chaos_harness.systems.clients.kafka.client",
        "chaos_harness.harness.api.node_process",
    ], done.stderr


@pytest.mark.long
def test_an_old_module_runs_as_a_program():
    done = run_python("-m", "chaos_harness.systems.program", "--help")
    assert "--environment" in done.stdout, done.stderr


def test_a_pickle_with_old_names_loads():
    from chaos_harness import ExternalSystem

    assert pickle.loads(b"cchaos_harness.harness.api.foreign_system\nForeignSystem\n.") is ExternalSystem


def test_an_override_of_any_old_member_name_is_used_under_the_current_name():
    assert len(RENAMED_MEMBERS) > 100
    for module, owner, old, new in RENAMED_MEMBERS:
        base = getattr(import_module(f"chaos_harness.{module}"), owner)
        if not getattr(base, "__members__", None):  # an enumeration cannot be extended
            override = object()
            plugin = type(base)("Plugin", (base,), {old: override, "__module__": "plugin"})
            assert getattr(plugin, new) is override, (module, owner, old)


def test_an_old_override_can_call_the_base_method_by_its_old_name():
    from chaos_harness import System

    class Plugin(System):
        nodes = program = command = ready = client = None

        def describe_guarantee(self, config):
            return "durable" + super().describe_guarantee(config)

    current = NAMES["harness.api.system"]["System.promise"]
    assert getattr(Plugin(), current)({}) == "durable"


def test_old_overrides_of_a_class_that_does_not_inherit_are_adopted():
    from chaos_harness import System

    class Plugin:
        def promise(self, config):
            return "durable"

    compat.adopt_old_overrides(Plugin, System)
    assert getattr(Plugin(), NAMES["harness.api.system"]["System.promise"])({}) == "durable"


def test_a_catalogue_file_is_still_a_module():
    from chaos_harness.systems.quorum import catalogue

    ring = catalogue.ring
    assert ring is import_module("chaos_harness.systems.quorum.catalogue.ring")
    assert ring.ENTRIES[0].settings == ring.READ_ONE_WRITE_ALL | ring.SPARES
    assert ring.ENTRIES[0].nodes == ring.NODES
    assert not hasattr(catalogue, "no_such_file")


def test_a_method_that_became_a_function_is_still_a_method():
    from chaos_harness.harness.audit.config.formats.assignments import parse_properties
    from chaos_harness.harness.audit.config.source import Source

    (assignment,) = parse_properties(Source("a.properties", "acks=1"))
    entry = assignment.to_kafka_setting_entry("producer", "acks")
    assert (entry.role, entry.value, str(entry.origin)) == ("producer", "1", "a.properties:1")


def test_an_old_field_name_works_as_a_keyword_and_as_an_attribute():
    from chaos_harness.harness.audit.config.precedence import Resolution

    resolution = Resolution(None, "orders", gaps=["first"])
    assert resolution.ambiguities == ["first"]
    resolution.gaps += ["second"]
    assert resolution.gaps == resolution.ambiguities == ["first", "second"]
