"""`client.py KIND URL TOKEN`: an unchanged MCP client for Python. Reads one call from each line, and prints its text as JSON."""

import asyncio
import json
import sys

KIND, URL, TOKEN = sys.argv[1:]
HEADERS = {"Authorization": f"Bearer {TOKEN}"}


async def serve(tools, call, text_of=lambda result: result.content[0].text):
    print(json.dumps(" ".join(tool.name for tool in tools)), flush=True)
    while line := await asyncio.to_thread(sys.stdin.readline):
        request = json.loads(line)
        print(json.dumps(text_of(await call(request["name"], request["arguments"]))), flush=True)


async def sdk():
    import httpx2
    from mcp import Client
    from mcp.client.streamable_http import streamable_http_client

    async with Client(streamable_http_client(URL, http_client=httpx2.AsyncClient(headers=HEADERS, timeout=60))) as client:
        await serve((await client.list_tools()).tools, client.call_tool)


async def openai():
    from agents.mcp import MCPServerStreamableHttp

    async with MCPServerStreamableHttp({"url": URL, "headers": HEADERS}) as server:
        await serve(await server.list_tools(), server.call_tool)


async def langchain():
    # It needs `mcp` 1.x, which is in a directory of its own.
    sys.path.insert(0, f"{sys.prefix}/mcp-1")
    from langchain_mcp_adapters.client import MultiServerMCPClient

    client = MultiServerMCPClient({"libra": {"transport": "streamable_http", "url": URL, "headers": HEADERS}})
    tools = {tool.name: tool for tool in await client.get_tools()}
    await serve(tools.values(), lambda name, arguments: tools[name].ainvoke(arguments), lambda blocks: blocks[0]["text"])


asyncio.run({"mcp": sdk, "openai-agents": openai, "langchain": langchain}[KIND]())
