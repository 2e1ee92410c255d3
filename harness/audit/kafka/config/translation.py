"""Translates the user's effective Kafka settings to the settings of the Kafka-like broker that is bundled
with chaos, and of its clients.
"""

from __future__ import annotations

from dataclasses import dataclass, field

from ....api import registry
from ....api.errors import make_unknown_name_error
from ....api.settings import format_setting_value
from .cluster import Cluster
from .defaults import (
    ELR,
    GROUP_TIMEOUTS_MS,
    MAX_INT,
    MAX_LONG,
    MIN_ISR,
    REPLICATION,
    RULES,
    find_any_definition,
)
from .model import ScaledTimeout
from .names import accepting_roles
from .precedence import Resolution

MAX_DELAY_MS = 1000
"""The longest `linger.ms` and `retry.backoff.ms` that fit into the scaled timeouts."""


@dataclass
class Translation:
    settings: dict[str, str] = field(default_factory=dict)
    scaled: list[ScaledTimeout] = field(default_factory=list)
    notes: dict[str, str] = field(default_factory=dict)
    """By Kafka's name, how the tested value differs from the configured one."""


def translate_settings(resolution: Resolution, cluster: Cluster) -> Translation:
    """Convert the effective Kafka settings to chaos settings. Each timeout is capped at its chaos default,
    so that a fault of a few seconds exceeds it.
    """
    declared = {setting.name: setting for setting in registry.load("systems", "broker").settings}
    result = Translation()
    for name, rule in RULES.items():
        if rule.setting_name_in_chaos is None:
            continue
        setting = declared[rule.setting_name_in_chaos]
        text = resolution.values[name].text
        if not rule.choices:
            number = int(text)
            if (name, number) == ("delivery.timeout.ms", 0) and resolution.files.clients[
                "producer"
            ] == "librdkafka":
                number = int(MAX_INT)  # 0 means no limit
            limits = [int(MAX_LONG), setting.maximum]
            if rule.use == "timeout":
                limits.append(int(setting.default))
            elif name.endswith(".ms"):
                limits.append(MAX_DELAY_MS)
            elif name == MIN_ISR:
                limits.append(int(resolution.values[REPLICATION]))
            tested = int(
                max(min(number, *(limit for limit in limits if limit is not None)), setting.minimum or 0)
            )
            tested = GROUP_TIMEOUTS_MS.get(name, tested)
            if tested != number:
                result.notes[name] = f"tested as {tested}"
                if name.endswith(".ms"):
                    result.scaled.append(ScaledTimeout(name, number, tested))
            text = str(tested)
        result.settings[rule.setting_name_in_chaos] = text
    if 0 < int(resolution.values["retries"]) < int(MAX_INT):
        result.notes["retries"] = "tested as retrying until delivery.timeout.ms"
    if 1 < int(resolution.values["log.flush.interval.messages"]) < int(MAX_LONG):
        result.notes["log.flush.interval.messages"] = (
            "this setting is tested as if the log were never flushed, "
            "because only the value 1 protects every record"
        )
    result.settings[ELR] = "0" if cluster.without_elr else "1"
    for name, text in resolution.files.options.overrides.items():
        if find_any_definition(name) is not None:
            continue
        if name in declared:
            result.settings[name] = format_setting_value(declared[name].parse(text))
        elif not accepting_roles(name):
            raise make_unknown_name_error("--set key", name, {*declared, *RULES})
    return result
