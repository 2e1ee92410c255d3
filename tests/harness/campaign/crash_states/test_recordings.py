from chaos_harness.harness.campaign.crash_states.recordings import count_intact
from chaos_harness.harness.disk.operations import Sync, Write


def test_the_control_state_precedes_a_failed_fsync():
    log = [Write(0, 1, "log", 0, b"a"), Sync(1, 1, "log"), Write(2, 1, "log", 1, b"b")]
    assert count_intact([*log, Sync(3, 1, "log")]) == 4
    assert count_intact([*log, Sync(3, 1, "log", failed=True), *log]) == 3
