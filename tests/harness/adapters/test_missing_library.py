"""The advice for a missing client library works however chaos was installed."""

import pytest

from chaos_harness.harness.api.errors import UserError
from chaos_harness.systems.nats.system import NatsSystem


def test_advice_names_the_package(monkeypatch):
    monkeypatch.setattr(NatsSystem, "client_module", "not_installed")
    with pytest.raises(UserError, match=r"pip install 'nats-py>=[\d.]+'$"):
        NatsSystem().require_client_library()
