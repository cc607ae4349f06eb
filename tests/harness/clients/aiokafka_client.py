"""aiokafka: a hundred records into a topic and out again, over TLS and with a login as the settings say.

usage: aiokafka_client.py JSON       Bootstrap, Topic; Ca, Cert, Key; Mechanism, User, Password, Token
"""

import asyncio
import json
import ssl
import sys
from typing import Any

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer
from aiokafka.abc import AbstractTokenProvider

COUNT = 100


class Token(AbstractTokenProvider):
    """A token that is there already."""

    def __init__(self, text: str) -> None:
        self.text = text

    async def token(self) -> str:
        return self.text


def connection(settings: dict[str, str]) -> dict[str, Any]:
    """What a client needs to get in."""
    found: dict[str, Any] = {"bootstrap_servers": settings["Bootstrap"]}
    ca, mechanism = settings.get("Ca"), settings.get("Mechanism")
    if ca:
        found["ssl_context"] = ssl.create_default_context(cafile=ca)
        if "Cert" in settings:
            found["ssl_context"].load_cert_chain(settings["Cert"], settings["Key"])
    found["security_protocol"] = ("SASL_" if mechanism else "") + ("SSL" if ca else "PLAINTEXT")
    if mechanism:
        found["sasl_mechanism"] = mechanism
    if mechanism == "OAUTHBEARER":
        found["sasl_oauth_token_provider"] = Token(settings["Token"])
    elif mechanism:
        found.update(sasl_plain_username=settings["User"], sasl_plain_password=settings["Password"])
    return found


async def run(settings: dict[str, str]) -> None:
    topic = settings["Topic"]
    async with AIOKafkaProducer(**connection(settings), enable_idempotence=True) as producer:
        for number in range(COUNT):
            await producer.send_and_wait(topic, str(number).encode())
    readers = AIOKafkaConsumer(topic, group_id=f"{topic}-readers", auto_offset_reset="earliest", **connection(settings))
    async with readers as consumer:
        for number in range(COUNT):
            value = (await consumer.getone()).value
            if value != str(number).encode():
                sys.exit(f"{value!r} came for {number}")


if __name__ == "__main__":
    asyncio.run(run(json.loads(sys.argv[1])))
    print("read what was written")
