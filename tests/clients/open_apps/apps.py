"""apps.py LIBRARY: a confluent-kafka or aiokafka application that stays open across resets. See ./run."""

import asyncio
import os
import sys
import threading
from collections.abc import Callable

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer
from confluent_kafka import Consumer, Producer
from klog_broker import Klog


def run_tests(klog: Klog, send: Callable[[str, int], object], received: list[str]) -> None:
    sent: list[str] = []
    klog.wait_for_group("billing", ready=True)
    for test in range(int(os.environ["ROUNDS"])):
        klog.reset(keep_topics=True)
        assert klog.run("consume", "orders", "-e") == ""
        for partition in range(3):
            sent.append(f"{test}-{partition}")
            send(sent[-1], partition)
        klog.wait_for_group("billing")
        assert sorted(received) == sorted(sent), (received, sent)
        sent.append(f"{test}-late")
        send(sent[-1], test % 3)


def confluent_kafka(klog: Klog) -> None:
    received: list[str] = []
    stopping = threading.Event()
    producer = Producer(klog.client_properties)
    consumer = Consumer({**klog.client_properties, "group.id": "billing", "enable.auto.commit": False})
    consumer.subscribe(["orders"])

    def consume() -> None:
        while not stopping.is_set():
            if (message := consumer.poll(0.1)) is not None:
                received.append(message.value().decode())
                consumer.commit(message, asynchronous=False)
        consumer.close()

    def send(value: str, partition: int) -> None:
        producer.produce("orders", value, partition=partition)
        assert producer.flush(60) == 0

    thread = threading.Thread(target=consume)
    thread.start()
    try:
        run_tests(klog, send, received)
    finally:
        stopping.set()
        thread.join()


async def aiokafka(klog: Klog) -> None:
    received: list[str] = []
    loop = asyncio.get_running_loop()
    producer = AIOKafkaProducer(bootstrap_servers=klog.brokers)
    consumer = AIOKafkaConsumer("orders", bootstrap_servers=klog.brokers, group_id="billing", enable_auto_commit=False)

    async def consume() -> None:
        async for message in consumer:
            received.append(message.value.decode())
            await consumer.commit()

    def send(value: str, partition: int) -> None:
        asyncio.run_coroutine_threadsafe(producer.send_and_wait("orders", value.encode(), partition=partition), loop).result()

    async with producer, consumer:
        task = asyncio.create_task(consume())
        # The fixture's methods block, and the consumer needs the event loop meanwhile.
        await asyncio.to_thread(run_tests, klog, send, received)
        task.cancel()


with Klog(topics=["orders:3"]) as cluster:
    if sys.argv[1] == "aiokafka":
        asyncio.run(aiokafka(cluster))
    else:
        confluent_kafka(cluster)
