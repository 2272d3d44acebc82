"""Runs a function of a file in this directory with a page of Chromium: run.py FILE FUNCTION GIVEN

GIVEN is a JSON object:
- `nodes`: addresses of the coordinators. The test fails if one of their pages sends a request to another server, or
  writes an error to the browser's console.
- `outside` (optional): address of another server that the test opens, such as an identity provider. Its pages are not
  checked.
- `killed` (optional): address of a node that the test kills.
- `context` (optional): arguments for Playwright's `new_context`.
"""

import importlib
import json
import os
import sys
from urllib.parse import urlsplit

from playwright.sync_api import expect, sync_playwright

FLAGS = [
    "--headless=new",
    "--no-sandbox",
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
]
LIMIT_MS = 40_000


def origin(url):
    parts = urlsplit(url)
    return f"{parts.scheme}://{parts.netloc}"


def watch(context, given, wrong):
    """Adds forbidden requests and errors of pages to `wrong`."""
    nodes, outside, killed = given["nodes"], given.get("outside"), given.get("killed")
    opened = set()

    def requested(request):
        if request.is_navigation_request():
            opened.add(request.url)
            allowed = [*nodes, outside]
        elif origin(request.frame.url) == outside:
            return
        else:
            allowed = nodes
        if not request.url.startswith(("data:", "blob:")) and origin(request.url) not in allowed:
            wrong.append(f"a request to another server: {request.url}")

    def printed(message):
        url = message.location.get("url", "")
        # The browser also reports pages with an error status, which the tests check themselves. For JSON responses
        # it requests an icon that does not exist.
        is_expected = url in opened or url.endswith("/favicon.ico") or origin(url) == killed
        is_expected = is_expected or origin(message.page.url) == outside
        # With this status a page learns that another user has logged in since, and reloads.
        is_expected = is_expected or "409 (Conflict)" in message.text
        # A Spark that has just started can be too slow for the editor's lists. The editor says so.
        is_expected = is_expected or ("/sql/names?" in url and "status of 504" in message.text)
        # The editor's tree may still be loading when a login ends.
        is_expected = is_expected or (given.get("ends_logins") and "/sql/names?" in url and "status of 401" in message.text)
        if message.type == "error" and not is_expected:
            wrong.append(f"the console says: {message.text} {message.location}")

    context.on("request", requested)
    context.on("console", printed)
    context.on("weberror", lambda error: wrong.append(f"a script has failed: {error.error}"))


def main(file, function, given):
    given, wrong = json.loads(given), []
    expect.set_options(timeout=LIMIT_MS)
    with sync_playwright() as playwright:
        chromium = os.environ["LIBRA_TEST_CHROMIUM"]
        browser = playwright.chromium.launch(executable_path=chromium, args=FLAGS)
        context = browser.new_context(**given.get("context", {}))
        context.set_default_timeout(LIMIT_MS)
        watch(context, given, wrong)
        getattr(importlib.import_module(file), function)(context.new_page(), given)
        browser.close()
    if wrong:
        sys.exit("\n".join(wrong))


if __name__ == "__main__":
    main(*sys.argv[1:])
