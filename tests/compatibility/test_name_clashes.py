"""A member that a base class gained after a release does not break a plugin that already uses its name."""

import inspect
import re
from importlib import import_module
from pathlib import Path

import pytest

import chaos_harness
from chaos_harness import Checker, Result, Verdict, Workload
from chaos_harness.compat import PLUGIN_BASES
from chaos_harness.harness.api import registry
from chaos_harness.harness.api.checker import CheckContext

RELEASED = Path(__file__).parents[1] / "released"
BASES = [
    getattr(import_module(f"chaos_harness.{module}"), name)
    for module, names in PLUGIN_BASES.items()
    for name in names
] + [chaos_harness.ExternalSystem]
VALID = Result(checker="leases", verdict=Verdict.VALID)


def read_as_chaos(plugin, name):
    return eval(f"plugin.{name}", {"__name__": "chaos_harness.reader", "plugin": plugin})


def list_new_members(base):
    """Return the optional members that the oldest snapshot lacks, which includes those of every later one."""
    snapshot = (RELEASED / "0.2" / "api.txt").read_text()
    owners = "|".join(cls.__name__.replace("External", "Foreign") for cls in base.__mro__)
    released = set(re.findall(rf"^ (?:{owners})\.(\w+)", snapshot, flags=re.MULTILINE))
    is_alias = {name: "_Old" in type(inspect.getattr_static(base, name)).__name__ for name in dir(base)}
    skipped = released | {*getattr(base, "__abstractmethods__", ()), "settings", "validate", "view"}
    return [name for name in dir(base) if name[0] != "_" and name not in skipped and not is_alias[name]]


def create(base, **members):
    plugin = type(base)("Plugin", (base,), {"__module__": "plugin", **members})
    plugin.__abstractmethods__ = frozenset()
    return object.__new__(plugin)


def observe(read):
    """Return something comparable for a member, which may be a method, or a property that raises."""
    try:
        value = read()
    except (AttributeError, TypeError) as error:
        return type(error)
    return getattr(value, "__func__", value)


def test_every_group_of_plugins_is_guarded():
    assert {name.partition(".")[2] for name in registry.BASES.values()} <= {base.__name__ for base in BASES}


@pytest.mark.parametrize("base", BASES, ids=lambda base: base.__name__)
def test_helper_with_the_name_of_a_new_member_stays_the_plugins_own(base):
    def helper(self, a, b, c, d, e, f, g, h):
        return "mine"

    assert list_new_members(base)
    for name in list_new_members(base):
        plugin, plain = create(base, **{name: helper}), create(base)
        assert getattr(plugin, name)(*range(8)) == "mine", name
        assert observe(lambda: read_as_chaos(plugin, name)) == observe(lambda: getattr(plain, name)), name  # noqa: B023


@pytest.mark.parametrize("base", BASES, ids=lambda base: base.__name__)
def test_attribute_with_the_name_of_a_new_member_stays_the_plugins_own(base):
    for name in list_new_members(base):
        namespace = {}
        exec(f"def remember(self, value): self.{name} = value", namespace)
        plugin, plain = create(base, remember=namespace["remember"]), create(base)
        default = observe(lambda: getattr(plain, name))  # noqa: B023
        annotation = str(getattr(getattr(getattr(base, name), "fget", None), "__annotations__", ""))
        mine = "mine" if isinstance(default, (int, float)) or "bool" in annotation else 7
        plugin.remember(mine)
        assert getattr(plugin, name) == mine, name
        assert observe(lambda: read_as_chaos(plugin, name)) == default, name  # noqa: B023


@pytest.mark.parametrize("group", ["checkers", "nemeses", "workloads", "systems", "protocols", "backends"])
@pytest.mark.long
def test_every_override_of_a_bundled_plugin_would_be_used(group):
    from chaos_harness.name_clashes import _fits

    for title, plugin in registry.load_available(group):
        base = next(base for base in BASES if isinstance(base, type) and base in type(plugin).__mro__)
        for name in list_new_members(base):
            assert _fits(getattr(plugin, name), base, name), (title, name)


def test_checker_with_a_helper_called_held_claims_nothing(capsys):
    class Leases(Checker):
        def held(self, history):
            return history

        def check(self, history, context):
            return self.held(VALID)

    assert Leases().check(None, None) is VALID
    assert Leases().describe_held(VALID, CheckContext()) == ""
    assert capsys.readouterr().err.count("Leases.held is not used as an override") == 1


def test_override_with_the_declared_type_is_used_and_can_call_its_parents(capsys):
    class Leases(Checker):
        held = "no lease was granted twice"
        check = None

        def describe_held(self, result, context):
            return super().describe_held(result, context) + "!"

    class Louder(Leases):
        def describe_held(self, result, context):
            return super().describe_held(result, context).upper()

    assert read_as_chaos(Louder(), "describe_held")(VALID, CheckContext()) == "NO LEASE WAS GRANTED TWICE!"
    assert capsys.readouterr().err == ""


def test_plugin_without_a_base_class_is_guarded_too():
    class Leases:
        def __init__(self):
            self.held = {"lease": "owner"}

    plugin = registry.copy_missing_members(Leases(), Checker)
    assert (plugin.held, plugin.describe_held(VALID, CheckContext())) == ({"lease": "owner"}, "")


def test_wrong_type_of_an_original_member_is_not_hidden():
    assert read_as_chaos(create(Workload, final_generator=7), "final_generator") == 7
