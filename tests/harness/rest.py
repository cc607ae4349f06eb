"""Sends JSON requests to an admin daemon or its Schema Registry."""

import http.client
import json
import time
from collections.abc import Callable
from typing import Any


def request(address: str, path: str, body: object = None) -> tuple[int, Any]:
    """Returns the status and the JSON of a response. The status is 0 if there was no response."""
    connection = http.client.HTTPConnection(address, timeout=60)
    try:
        method, data = ("GET", None) if body is None else ("POST", json.dumps(body))
        connection.request(method, path, data, {"Content-Type": "application/json"})
        response = connection.getresponse()
        return response.status, json.load(response)
    except (OSError, http.client.HTTPException) as error:
        return 0, str(error)
    finally:
        connection.close()


def until_ok(send: Callable[..., tuple[int, Any]], *arguments: str) -> Any:
    """Repeats a request until its status is 200, and returns the JSON of the response."""
    deadline = time.monotonic() + 60
    while (response := send(*arguments))[0] != 200:
        if time.monotonic() > deadline:
            raise RuntimeError(f"{arguments} still fails after 60 s: {response}")
        time.sleep(0.5)
    return response[1]
