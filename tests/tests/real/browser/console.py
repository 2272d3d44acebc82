"""Tests of the web console, in the browser that `run.py` starts."""

import re

from libra_kit import Rest
from playwright.sync_api import expect


def sleeping(seconds):
    return f"SELECT reflect('java.lang.Thread', 'sleep', bigint({seconds * 1000})) FROM range(1)"


LAPTOP = {"width": 1366, "height": 768}
# Longer than any wait of `run.py`.
HANGS = sleeping(60)


def submit(node, code, wait=50, token=None, **more):
    """Runs a statement over the API; returns its id."""
    return Rest(node, token).submit(code, wait, **more)["jobId"]


def batches(page, given):
    node = given["nodes"][0]
    page.goto(node)
    page.get_by_role("navigation").get_by_role("link", name="Batches", exact=True).click()
    expect(page.locator("#batch-2")).to_contain_text("LIBRA_PROGRAM_FAILED")
    page.get_by_role("link", name="failing.py").click()
    expect(page.locator("section.failure")).to_contain_text("ZeroDivisionError: division by zero")
    page.goto(f"{node}/batches?state=running")
    expect(page.locator("tbody tr")).to_have_count(1)
    page.get_by_role("link", name="sleeping.py").click()
    expect(page.locator("section.source")).to_contain_text("at work")
    page.get_by_role("button", name="Cancel").click()
    expect(page.get_by_role("heading", level=1)).to_contain_text("cancelled")


def load_of_servers_and_pools(page, given):
    node = given["nodes"][0]
    page.set_viewport_size({"width": 360, "height": 740})
    page.goto(node)
    page.get_by_role("link", name="Servers", exact=True).click()
    group = page.locator("#group-default")
    expect(group.get_by_role("row", name="sc://")).to_contain_text("ready")
    for code in (HANGS, "SELECT 2"):
        submit(node, code, wait=0, pool="interactive")
    expect(group).to_contain_text("1 running and 1 waiting statement")
    for part in (page.locator("html"), group):
        assert part.evaluate("it => it.scrollWidth <= it.clientWidth")
    submit(node, "SELECT 3", wait=0, pool="interactive")
    page.set_viewport_size({"width": 1280, "height": 720})
    page.goto(node)
    expect(page.locator("#pool-interactive").get_by_role("img")).to_have_accessible_name("1 running and 2 waiting, for 1 slots")


def assert_fits_a_laptop(page):
    page.set_viewport_size(LAPTOP)
    size = page.locator("html").evaluate("it => ({width: it.scrollWidth, height: it.scrollHeight})")
    assert size == LAPTOP, size


def a_busy_overview_fits_a_laptop(page, given):
    """Spark is the stub, which reads the comments in the statements."""
    node = given["nodes"][0]
    pools = [f"reports-of-department-{number}" for number in range(9)]
    for pool in pools:
        Rest(node).call("PUT", f"pools/{pool}", {"weight": 1, "minShare": 0, "schedulingMode": "FAIR"})
        submit(node, "/* stub: error=INTERNAL_ERROR */ SELECT 1", pool=pool)
    for number in range(45):
        code = f"/* stub: hang */ SELECT {number} -- {'a long text ' * 30}"
        submit(node, code, wait=0, pool=pools[number % 9], user=f"an.analyst.with.a.long.name.{number % 5}")
    page.goto(node)
    # One of the ten slots is reserved for the pool `interactive`.
    for section, more in (("running", 9 - 6), ("waiting", 36 - 6), ("faults", 9 - 3), ("pools", 13 - 4)):
        expect(page.locator(f"#{section}").get_by_role("link", name=f"and {more} more")).to_be_visible()
    assert_fits_a_laptop(page)
    page.locator("#waiting").get_by_role("link", name="more").click()
    expect(page.locator("tbody tr")).to_have_count(36)


def search_in_the_text_stays_in_the_url(page, given):
    node = given["nodes"][0]
    found, _ = submit(node, "SELECT 'apples'"), submit(node, "SELECT 'pears'")
    submit(node, "SELECT raise_error('<b>zero</b>')")
    page.goto(node)
    expect(page.locator(".error")).to_have_count(0)
    page.goto(f"{node}/statements")
    expect(page.locator(".error")).to_contain_text("<b>zero</b>")
    page.get_by_label("Text").fill("APPLES")
    page.get_by_label("State").select_option("succeeded")
    page.get_by_role("button", name="Search").click()
    expect(page).to_have_url(f"{node}/statements?text=APPLES&state=succeeded")
    colleague = page.context.new_page()
    colleague.goto(page.url)
    expect(colleague.locator("tbody tr")).to_have_count(1)
    expect(colleague.locator(f"#{found}")).to_be_visible()
    expect(colleague.get_by_label("Text")).to_have_value("APPLES")
    # A click on a period also uses the text in the other fields.
    colleague.get_by_label("User").fill("nobody")
    colleague.get_by_role("link", name="Today").click()
    expect(colleague.get_by_text("No statements.")).to_be_visible()
    expect(colleague.get_by_role("link", name="Today")).to_have_attribute("aria-current", "true")


def where_the_time_went(page, given):
    node = given["nodes"][0]
    # The first statement waits for its session.
    submit(node, "SELECT 1", user="ann")
    job = submit(node, sleeping(1), user="ann")
    page.goto(f"{node}/statements/{job}")
    expect(page.locator(".progress .legend")).to_have_text(re.compile(r"^waited \d+ msran [1-9]"))
    page.get_by_role("link", name="Why is it slow?").click()
    # The plan appears inside the page.
    expect(page).to_have_url(f"{node}/statements/{job}")
    expect(page.locator(".plan [data-slowest]")).to_contain_text("making rows")
    page.goto(f"{node}/statements?show=users")
    expect(page.locator("#user-ann")).to_be_visible()


def progress_is_live(page, given):
    node = given["nodes"][0]
    job = submit(node, HANGS, wait=0)
    page.goto(f"{node}/statements")
    row = page.locator(f"#{job}")
    expect(row).to_contain_text("running")
    page.get_by_label("Text").fill("typed")
    page.request.post(f"{node}/api/v1/statements/{job}/cancel")
    expect(row).to_contain_text("cancelled")
    expect(page.get_by_label("Text")).to_have_value("typed")
    expect(page.get_by_label("Text")).to_be_focused()


def release_of_a_stuck_lock(page, given):
    page.goto(f"{given['nodes'][0]}/servers")
    locks = page.locator("#locks")
    release = locks.get_by_role("button", name="Release").first
    expect(release).to_be_visible()
    page.once("dialog", lambda dialog: dialog.dismiss())
    release.click()
    page.reload()
    expect(locks).to_contain_text(given["write"])
    page.once("dialog", lambda dialog: dialog.accept())
    release.click()
    # A write that has waited takes the lock first.
    expect(locks).to_contain_text("No table is locked.", timeout=60_000)


def pools_and_tokens_are_made_on_their_pages(page, given):
    node = given["nodes"][0]
    page.on("dialog", lambda dialog: dialog.accept())
    page.goto(f"{node}/pools")
    page.get_by_role("link", name="New pool").click()
    new = page.locator("#new-pool")
    new.get_by_label("Name", exact=True).fill("reports")
    new.get_by_label("Weight").fill("3")
    new.get_by_role("button", name="Make").click()
    change = page.locator("#pool-reports").get_by_role("link", name="Change")
    change.click()
    expect(new).to_have_count(0)
    pool = page.locator("#change-reports")
    expect(pool.get_by_label("Weight")).to_have_value("3")
    # Another client changes the pool meanwhile. Both changes stay.
    pool.get_by_label("Weight").fill("4")
    body = {"weight": 3, "minShare": 1, "schedulingMode": "FAIR"}
    assert page.request.put(f"{node}/api/v1/pools/reports", data=body).ok
    pool.get_by_role("button", name="Save").click()
    expect(page.locator("#pool-reports [data-label='Minimum share']")).to_have_text("1")
    expect(page.locator("#pool-reports [data-label=Weight]")).to_contain_text("4 (")
    expect(page).to_have_url(f"{node}/pools")
    change.click()
    pool.get_by_role("button", name="Remove").click()
    expect(change).to_have_count(0)

    page.goto(f"{node}/tokens")
    page.get_by_role("textbox", name="User", exact=True).fill("ann")
    page.get_by_role("button", name="Make").click()
    token = page.locator(".secret")
    expect(token).to_have_text(re.compile("^libra_"))
    # The page updates itself. The token stays visible until the page is reloaded.
    page.get_by_role("button", name="Revoke").click()
    expect(page.locator("tbody")).to_contain_text("revoked")
    expect(token).to_have_count(1)
    page.reload()
    expect(token).to_have_count(0)


def lists_stay_short(page, given):
    node = given["nodes"][0]
    for number in range(105):
        submit(node, f"SELECT {number} -- {'x' * 50_000}", wait=0)
    answer = page.goto(f"{node}/statements")
    assert len(answer.body()) < 200_000
    expect(page.locator("tbody tr")).to_have_count(100)
    page.get_by_role("link", name="Older statements").click()
    expect(page.locator("tbody tr")).to_have_count(5)


def the_theme_follows_the_system_and_the_button(page, given):
    background = "() => getComputedStyle(document.documentElement).backgroundColor"
    page.emulate_media(color_scheme="light")
    page.goto(given["nodes"][0])
    light = page.evaluate(background)
    page.emulate_media(color_scheme="dark")
    dark = page.evaluate(background)
    assert light != dark
    theme = page.get_by_role("button", name="Theme")
    theme.click()
    assert page.evaluate(background) == light
    theme.click()
    page.emulate_media(color_scheme="light")
    page.reload()
    assert page.evaluate(background) == dark


def sign_in(page, path, token):
    page.goto(path)
    page.get_by_label("Token").fill(token)
    page.get_by_role("button", name="Log in").click()
    expect(page).to_have_url(path)


def sparks_own_page(page, given):
    node, tokens = given["nodes"][0], given["tokens"]
    path = f"{node}/statements/" + submit(node, "SELECT 1", token=tokens["ann"])
    link = page.get_by_role("link", name=given["outside"])
    sign_in(page, path, tokens["ann"])
    expect(page.get_by_text("succeeded")).to_be_visible()
    expect(link).to_have_count(0)
    page.get_by_role("button", name="Log out").click()
    sign_in(page, path, tokens["admin"])
    with page.expect_popup() as spark:
        link.click()
    expect(spark.value).to_have_title(re.compile("Spark"))
