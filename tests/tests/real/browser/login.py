"""Logging in and out, in the browser that `run.py` starts."""

from playwright.sync_api import expect

ME = "/api/v1/me"
# A page that needs a credential.
METRICS = "/actuator/metrics"


def needs_login(page, node):
    page.goto(node + METRICS)
    expect(page).to_have_url(f"{node}/login?next=%2Factuator%2Fmetrics")


def log_out(page):
    """Logs out in the same way as the console's button."""
    page.evaluate("() => document.body.innerHTML = '<form method=post action=/logout><button>Log out</button></form>'")
    page.get_by_role("button", name="Log out").click()
    expect(page.get_by_label("Token")).to_be_visible()


def by_token(page, given):
    nodes = given["nodes"]
    needs_login(page, nodes[0])
    page.get_by_label("Token").fill("wrong")
    page.get_by_role("button", name="Log in").click()
    expect(page.get_by_role("alert")).to_have_text("The login has failed.")
    assert not page.context.cookies()

    page.get_by_label("Token").fill(given["token"])
    page.get_by_role("button", name="Log in").click()
    expect(page).to_have_url(nodes[0] + METRICS)
    for node in nodes:
        page.goto(node + ME)
        expect(page.locator("body")).to_contain_text("bootstrap")
    refused_from_elsewhere(page, nodes)
    page.goto(nodes[0] + ME)
    log_out(page)
    for node in nodes:
        needs_login(page, node)


def refused_from_elsewhere(page, nodes):
    """Browsers send a cookie to all ports of a host, so nodes must refuse requests from pages of other servers."""
    page.goto(nodes[0] + ME)
    page.evaluate(f"() => document.body.innerHTML = '<form method=post action={nodes[1]}/api/v1/sessions><button>Go</button></form>'")
    with page.expect_response(nodes[1] + "/api/v1/sessions") as refused:
        page.get_by_role("button", name="Go").click()
    assert refused.value.status == 403, refused.value.status
    assert "Sec-Fetch-Site" in refused.value.text()


def by_provider(page, given):
    nodes = given["nodes"]
    needs_login(page, nodes[0])
    page.get_by_role("button", name="single sign-on").click()
    page.locator("input[name=sub]").fill("alice")
    page.locator("button[type=submit], input[type=submit]").first.click()
    page.wait_for_url(nodes[0] + "/**")
    for node in nodes:
        page.goto(node + ME)
        expect(page.locator("body")).to_contain_text('"user":"alice"')
    kept = page.context.cookies()
    assert [cookie["name"] for cookie in kept] == ["libra-token"], kept
    log_out(page)
    # A copy of the cookie is useless after the logout.
    page.context.add_cookies(kept)
    for node in nodes:
        needs_login(page, node)


def by_certificate(page, given):
    node = given["nodes"][0]
    page.goto(f"{node}/login?next={ME}")
    expect(page).to_have_url(node + ME)
    expect(page.locator("body")).to_contain_text('"user":"alice"')


def by_token_over_tls(page, given):
    node = given["nodes"][0]
    page.goto(f"{node}/login?next={ME}")
    page.get_by_label("Token").fill(given["token"])
    page.get_by_role("button", name="Log in").click()
    expect(page.locator("body")).to_contain_text("bootstrap")
    (kept,) = page.context.cookies()
    assert kept["name"] == "__Host-libra-token" and kept["secure"] and kept["httpOnly"], kept
