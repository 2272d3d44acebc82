// `client.mjs KIND URL TOKEN`: an unchanged MCP client for JavaScript. Reads one call from each line, and prints its text as JSON.
import { createInterface } from "node:readline";

const [kind, url, token] = process.argv.slice(2);
const { Client, StreamableHTTPClientTransport } =
  kind === "npm-client"
    ? await import("@modelcontextprotocol/client")
    : {
        ...(await import("@modelcontextprotocol/sdk/client/index.js")),
        ...(await import("@modelcontextprotocol/sdk/client/streamableHttp.js")),
      };

const client = new Client({ name: kind, version: "1" });
await client.connect(new StreamableHTTPClientTransport(new URL(url), { requestInit: { headers: { Authorization: `Bearer ${token}` } } }));
console.log(JSON.stringify((await client.listTools()).tools.map((tool) => tool.name).join(" ")));
for await (const line of createInterface({ input: process.stdin })) {
  console.log(JSON.stringify((await client.callTool(JSON.parse(line))).content[0].text));
}
await client.close();
