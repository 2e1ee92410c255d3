"""Derives the verdict of a run from its history, and from what else the run has recorded.

A *checker* reads the history and returns a *result*, with the *anomalies* that it found. An anomaly is a
*violation* unless it is *allowed*: by the guarantee under test, or because the user *accepts* its
*signature*. A *failure* is evidence from outside the history, such as a crash. It becomes an anomaly too,
unless it has a *doubt* (something else may have caused it) or an *excuse* (it is legal). A fault is
*effective* if it is known to have changed something, and the *coverage* is whether enough operations met
effective faults. `result.py` defines the reservations that a verdict can have, such as a *problem*.

One violation makes a run `invalid`. Otherwise any doubt, problem or gap in the coverage makes it `unknown`.
A run with `--accept 'crash:*'` shows the order of the steps in `verdict.py`:

    recorded                               step
    n1 is killed at 5 s, and restarts      the fault is effective, and operations overlap it
    n2 crashes at 9 s, which ends the run  a failure, whose signature is accepted: an allowed anomaly
    no final read succeeds                 the checker is `unknown`, but the accepted end excuses that
    the cluster never recovers             a problem, which the accepted end excuses too

The verdict is `valid`, and the result names the crash as the reason why the data was not read back. Without
`--accept`, the crash is a violation. If the machine had run out of memory, it would have a doubt instead.
"""
