"""A Faust agent that writes an invoice for each order, and waits until the invoice is acknowledged.

One order in 25 is slow. CONCURRENCY is the number of orders that are processed at the same time.
"""

import asyncio
import os

import faust

app = faust.App(
    "billing",
    broker=[f"kafka://{address}" for address in os.environ["KAFKA_BROKERS"].split(",")],
    datadir=os.environ["STATE_DIR"],
    broker_session_timeout=6,
    broker_heartbeat_interval=1,
    topic_disable_leader=True,
    web_enabled=False,
)
orders, invoices = app.topic("orders", key_type=bytes), app.topic("invoices")


@app.agent(orders, concurrency=int(os.environ["CONCURRENCY"]))
async def write_invoices(stream):
    async for order in stream:
        if order["n"] % 25 == 0:
            await asyncio.sleep(4)
        acknowledgement = await invoices.send(key=order["key"], value={"order": order["id"]})
        await acknowledgement


app.main()
