#!/bin/sh
# Installs the five MCP clients, and prints their directory. Needs Node.js 20 or later with npm.
set -eu

directory="${LIBRA_CACHE_DIR:-${XDG_CACHE_HOME:-$HOME/.cache}/libra}/test-mcp"
if ! cmp -s "$0" "$directory/complete"; then
  rm -rf "$directory"
  python3 -m venv "$directory"
  "$directory/bin/pip" install --quiet --disable-pip-version-check mcp==2.4.1 openai-agents==0.28.0
  "$directory/bin/pip" install --quiet --disable-pip-version-check --no-warn-conflicts --target "$directory/mcp-1" \
    langchain-mcp-adapters==0.3.2 mcp==1.30.0
  npm install --silent --prefix "$directory" @modelcontextprotocol/sdk@1.32.3 @modelcontextprotocol/client@2.6.0
  cp "$0" "$directory/complete"
fi >&2
# Node.js looks for packages beside the script.
cp "$(dirname "$0")/client.mjs" "$directory"
echo "$directory"
