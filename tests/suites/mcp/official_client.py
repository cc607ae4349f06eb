"""Calls tools with the official MCP client. It runs in its own environment, reads a plan on stdin, and prints the results."""

import asyncio
import json
import os
import sys
import time
from typing import Any

import httpx2
from mcp import Client, StdioServerParameters
from mcp.client.streamable_http import streamable_http_client


def server(plan: dict[str, Any]) -> Any:
    if "url" in plan:
        auth = (plan["user"], plan["password"]) if "user" in plan else None
        http = httpx2.AsyncClient(auth=auth, headers=plan.get("headers"), timeout=60, trust_env=False)
        return streamable_http_client(plan["url"], http_client=http)
    return StdioServerParameters(command=plan["command"][0], args=plan["command"][1:], env=dict(os.environ))


async def main() -> None:
    plan = json.load(sys.stdin)
    results = []
    async with Client(server(plan), mode=plan["mode"]) as client:
        tools = [tool.name for tool in (await client.list_tools()).tools]
        for name, arguments in plan["calls"]:
            started = time.monotonic()
            result = await client.call_tool(name, arguments)
            seconds = time.monotonic() - started
            results.append({"text": result.content[0].text, "is_error": result.is_error, "seconds": seconds})
        json.dump({"version": client.protocol_version, "tools": tools, "results": results}, sys.stdout)


asyncio.run(main())
