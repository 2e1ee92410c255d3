"""The broker's bug catalogue: real bugs and misconfigurations of brokers and clients, grouped by
component.
"""

from __future__ import annotations

from ....harness.api.catalogue import Entry, attach_schedules
from . import applications, controller, groups, logs, producer, replication, transactions
from .directed import SCHEDULES
from .directed_groups import SCHEDULES as OF_GROUPS
from .directed_replication import SCHEDULES as OF_REPLICATION
from .directed_transactions import SCHEDULES as OF_TRANSACTIONS

CATALOGUE: tuple[Entry, ...] = attach_schedules(
    (
        *replication.ENTRIES,
        *controller.ENTRIES,
        *producer.ENTRIES,
        *transactions.ENTRIES,
        *groups.ENTRIES,
        *applications.ENTRIES,
        *logs.ENTRIES,
    ),
    SCHEDULES | OF_REPLICATION | OF_GROUPS | OF_TRANSACTIONS,
)
