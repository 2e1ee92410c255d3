"""`chaos client DRIVER`: test the guarantees of a Kafka client library through its driver."""

from __future__ import annotations

import time
from pathlib import Path

import click
import msgspec

from ..api.errors import UserError
from ..campaign.exit_codes import INTERRUPTED, INVALID, UNKNOWN, VALID
from ..drivers.command import anchor_command
from ..drivers.kafka import DEFAULTS
from ..drivers.pool import read_declaration
from ..run.plan import resolve_plan
from ..self_test.kafka_suite import GUARANTEES, Status, build_spec, check_outcome, list_violations
from . import options
from .single_run import execute_run_with_progress_line


class Row(msgspec.Struct, frozen=True):
    guarantee: str
    status: Status
    detail: str
    report: str | None = None
    wall_seconds: float = 0.0
    anomalies: tuple[str, ...] = ()


@click.command("client")
@click.argument("driver")
@click.option(
    "--only",
    multiple=True,
    type=click.Choice(list(GUARANTEES)),
    help="Test only this guarantee. Can be repeated.",
)
@click.option(
    "--defaults",
    is_flag=True,
    help="Leave acks, idempotence and isolation to the library's default settings.",
)
@click.option(
    "--system",
    type=click.Choice(["broker", "kafka"]),
    default="broker",
    show_default=True,
    help="The bundled broker, or Apache Kafka.",
)
@options.settings
@click.option("--seed", type=int, default=0, show_default=True, help="Random seed of the workloads.")
@click.option(
    "--out",
    type=click.Path(path_type=Path),
    default="chaos-runs",
    show_default=True,
    help="Directory for the runs.",
)
@options.add_json_option
@options.add_debug_option
def command(
    driver: str,
    only: tuple[str, ...],
    defaults: bool,
    system: str,
    settings: tuple[str, ...],
    seed: int,
    out: Path,
    as_json: bool,
) -> int:
    """Test the guarantees of a Kafka client library. DRIVER is the command of its driver.

    Each guarantee gets one run, and the result pass, fail, unknown or unsupported. The exit code is 1 if any
    fails, and otherwise 3 if any is unknown or none is supported.
    """
    given = options.parse_key_value_settings(settings) | ({DEFAULTS.name: True} if defaults else {})
    declaration = read_declaration(anchor_command(driver, Path()), given)
    if "log" not in declaration.capabilities:
        raise UserError(f"driver `{driver}` is not a Kafka client: run it with `chaos test --driver`")
    rows, interrupted = [], False
    for name in dict.fromkeys(only or GUARANTEES):
        guarantee = GUARANTEES[name]
        if missing := guarantee.needs - declaration.capabilities:
            row = Row(name, "unsupported", f"the driver does not declare {', '.join(sorted(missing))}")
        else:
            spec, began = build_spec(guarantee, driver, system, given, seed), time.monotonic()
            outcome, report = execute_run_with_progress_line(resolve_plan(spec), spec, out, quiet=as_json)
            if interrupted := outcome.result.interrupted:
                break
            seconds = round(time.monotonic() - began, 1)
            path, anomalies = str(report) if report else None, list_violations(guarantee, outcome)
            row = Row(name, *check_outcome(guarantee, outcome), path, seconds, anomalies)
        rows.append(row)
        if not as_json:
            click.echo(f"{row.status:<12}{name:<22}{row.detail or guarantee.description}")
            if row.report and row.status != "pass":
                click.echo(f"{'':<34}{row.report}")
    if as_json:
        click.echo(
            msgspec.json.encode(
                {"library": declaration.library, "version": declaration.version, "rows": rows}
            )
        )
    statuses = {row.status for row in rows}
    if interrupted:
        return INTERRUPTED
    return INVALID if "fail" in statuses else VALID if statuses - {"unsupported"} == {"pass"} else UNKNOWN
