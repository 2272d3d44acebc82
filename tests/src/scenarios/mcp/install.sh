#!/bin/sh
# Installs the five MCP clients, and prints their folder. Needs Node.js 20 or later with npm.
set -eu

folder="${LIBRA_CACHE_DIR:-${XDG_CACHE_HOME:-$HOME/.cache}/libra}/test-mcp"
if ! cmp -s "$0" "$folder/complete"; then
  rm -rf "$folder"
  python3 -m venv "$folder"
  "$folder/bin/pip" install --quiet --disable-pip-version-check mcp==2.4.1 openai-agents==0.28.0
  "$folder/bin/pip" install --quiet --disable-pip-version-check --no-warn-conflicts --target "$folder/mcp-1" \
    langchain-mcp-adapters==0.3.2 mcp==1.30.0
  npm install --silent --prefix "$folder" @modelcontextprotocol/sdk@1.32.3 @modelcontextprotocol/client@2.6.0
  cp "$0" "$folder/complete"
fi >&2
# Node.js looks for packages beside the script.
cp "$(dirname "$0")/client.mjs" "$folder"
echo "$folder"
