"""Visits all pages, light and dark, on a laptop and on a phone. LIBRA_TEST_SHOTS names a directory for screenshots.

The picture of the console's page, deploy/docs/console.png, is overview-laptop-light.png.
"""

import os
import re
import signal
import subprocess
import tempfile
from pathlib import Path

from axe_playwright_python.sync_playwright import Axe
from console import LAPTOP, assert_fits_a_laptop, sign_in, sleeping, submit
from playwright.sync_api import expect

SCREENS = {"laptop": LAPTOP, "phone": {"width": 360, "height": 740}}
GROUPS = {"people": ["ann"], "marketing": ["bob", "carla"], "finance": ["dana"], "engineering": ["erik"]}
OF_DBT = '/* {"app": "dbt", "dbt_version": "1.11.16", "node_id": "model.company.payroll"} */\n'
SALARIES = "/table?name=spark_catalog.hr.salaries"


class Tour:
    def __init__(self, page, given):
        self.page, self.given, self.node = page, given, given["nodes"][0]
        self.faults = []

    def libra(self, *arguments):
        access = {"LIBRA_TOKEN": self.given["tokens"]["admin"], "LIBRA_ADMIN_ENDPOINT": f"127.0.0.1:{self.given['grpc']}"}
        subprocess.run([self.given["libra"], *arguments], env=os.environ | access, check=True)

    def sql(self, user, code, **more):
        """Submits a statement, and returns the path of its page."""
        return "/statements/" + submit(self.node, code, token=self.given["tokens"][user], **more)

    def succeed(self, user, code):
        path = self.sql(user, code)
        statement = self.page.request.get(f"{self.node}/api/v1{path}?wait=50", timeout=60_000).json()
        assert statement["state"] == "succeeded", statement
        return path

    def open(self, path):
        assert self.page.goto(self.node + path).ok, path

    def check(self, name):
        """Records the faults of the open page, so that one run shows those of all pages."""
        page = self.page
        page.evaluate(Axe().axe_script)
        for screen, size in reversed(SCREENS.items()):
            page.set_viewport_size(size)
            if page.locator("html").evaluate("it => it.scrollWidth > it.clientWidth"):
                self.faults.append(f"{name}: wider than a {screen}")
            for theme in ("dark", "light"):
                page.emulate_media(color_scheme=theme, reduced_motion="reduce")
                for rule in page.evaluate("axe.run({resultTypes: ['violations']}).then(it => it.violations)"):
                    self.faults.append(f"{name}, {screen}, {theme}: {rule['id']}: {rule['nodes'][0]['html'][:150]}")
                if directory := os.environ.get("LIBRA_TEST_SHOTS"):
                    page.screenshot(path=f"{directory}/{name}-{screen}-{theme}.png", full_page=True, caret="initial")


def start_work(tour):
    """Makes groups, a table and its grants, and takes all slots. Returns further pages by name."""
    for group, users in GROUPS.items():
        tour.libra("admin", "groups", "add", group, *users)
    tour.libra("admin", "privileges", "grant", "CREATE", "spark_catalog", "--to", "ann")
    for code in (
        "CREATE SCHEMA hr",
        "CREATE TABLE hr.salaries USING parquet AS SELECT id, id % 7 AS office, 3000 + id AS amount FROM range(500)",
        "GRANT SELECT ON TABLE hr.salaries TO GROUP finance",
        "GRANT SELECT ON SCHEMA hr TO USER erik",
    ):
        tour.succeed("ann", code)
    payroll = "SELECT office, sum(amount) FROM hr.salaries JOIN range(400) USING (id) WHERE amount > 3100 GROUP BY office"
    pages = {"statement-of-dbt": tour.succeed("dana", OF_DBT + payroll)}
    pages["statement-refused"] = tour.sql("bob", "SELECT * FROM hr.salaries")
    pages["statement-running"] = tour.sql("admin", sleeping(1000), wait=0, pool="low-priority")
    tour.sql("admin", sleeping(1001), wait=0, pool="interactive")
    tour.open("/statements?state=running")
    expect(tour.page.locator("tbody tr")).to_have_count(2)
    pages["statement-waiting"] = tour.sql("dana", "SELECT max(amount) FROM hr.salaries", wait=0)
    with tempfile.TemporaryDirectory() as directory:
        program = Path(directory, "forecast.py")
        program.write_text("import time\nprint('at work', flush=True)\ntime.sleep(1000)")
        tour.libra("submit", "--url", tour.node, "--detach", program)
    tour.open("/batches")
    batch = tour.page.get_by_role("link", name="forecast.py").get_attribute("href")
    return pages | {"plan": pages["statement-of-dbt"] + "/profile", "log": pages["statement-of-dbt"] + "/log", "batch": batch}


def visit_all(tour, pages):
    links = tour.page.get_by_role("navigation", name="Pages").get_by_role("link").all()
    pages = {it.inner_text().lower().replace(" ", "-"): it.get_attribute("href") for it in reversed(links)} | pages | {
        # A hundred equal rows would only take time.
        "statements": "/statements?since=20m",
        "time-by-user": "/statements?show=users",
        "overview-of-day": "/?period=day",
        "session": "/sessions/default",
        "pool-form": "/pools?change=interactive",
        "user": "/users/dana",
        "group": "/groups?name=marketing",
        "table": SALARIES,
    }
    for name, path in pages.items():
        tour.open(path)
        tour.check(name)


def ask_questions(tour, pages):
    page = tour.page
    tour.open("/")
    expect(page.locator("#spark dd")).to_have_text("up")
    expect(page.locator("#banner")).not_to_contain_text("Spark")
    load = {"Cores in use": "2 of 4", "Slots in use": "2 of 2"}
    for label, text in load.items():
        expect(page.locator(f"#servers [data-label='{label}']")).to_have_text(text)
    expect(page.locator("#batches")).to_contain_text("forecast.py")
    expect(page.locator("#waiting")).to_contain_text("all slots are taken")
    expect(page.locator("main")).not_to_contain_text("LIBRA_PERMISSION_DENIED")
    assert_fits_a_laptop(page)

    tour.open("/servers")
    for label, text in (load | {"Version": re.compile(r"^4\.")}).items():
        expect(page.locator(f"#group-default [data-label='{label}']")).to_have_text(text)
    expect(page.locator("#guarantees")).to_contain_text("holds")

    tour.open("/statements?state=succeeded")
    expect(page.locator("tbody tr").nth(17)).to_be_in_viewport(ratio=1)

    tour.open(pages["statement-waiting"])
    expect(page.locator(".waiting")).to_contain_text("all slots are taken")
    expect(page.locator(".sender dd")).to_have_text(["dana", "default", "REST"])

    tour.open("/statements")
    page.get_by_label("Tag").fill("dbt:payroll")
    page.get_by_label("Table").fill("salaries")
    page.get_by_role("button", name="Search").click()
    expect(page.locator("tbody .text")).to_have_text([re.compile(r"^dbt model payroll dbt dbt:payroll\s*SELECT office")])

    tour.open("/sessions")
    expect(page.locator("tbody tr td:nth-child(3)")).to_have_text(["dana", "bootstrap", "bob", "ann"])

    tour.open("/usage")
    page.get_by_role("link", name="Last week").click()
    expect(page.locator("#sums tbody th").first).to_have_text("erik")
    page.get_by_role("link", name="By group").click()
    expect(page.locator("#sums tbody th")).to_have_text(["marketing", "engineering", "finance", "people"])
    tour.check("usage-of-last-week")

    readers = page.locator("#readers tbody tr > :first-child")
    tour.open(SALARIES)
    expect(readers).to_have_text(["ann", "bootstrap", "dana", "erik"])
    tour.open(pages["statement-refused"])
    grant = page.locator("#missing").get_by_role("button", name="Grant")
    grant.click()
    expect(grant).to_have_count(0)
    tour.open(SALARIES)
    expect(readers).to_have_text(["ann", "bob", "bootstrap", "dana", "erik"])


def lose_spark(tour):
    page, banner = tour.page, tour.page.locator("#banner")
    tour.open("/")
    os.killpg(tour.given["spark"], signal.SIGKILL)
    # The open page learns it by itself.
    expect(banner).to_contain_text("Spark is down")
    expect(banner).to_contain_text("sc://")
    expect(page.locator("#servers .state")).to_have_text("down")
    expect(page.get_by_text("has lost its connection to Spark").first).to_be_visible()
    tour.check("overview-without-spark")
    page.get_by_role("button", name="Log out").click()
    expect(page.get_by_label("Token")).to_be_visible()
    tour.check("login")
    sign_in(page, tour.node + "/", tour.given["tokens"]["carla"])
    expect(banner).to_contain_text("Spark is down")
    expect(banner).not_to_contain_text("sc://")
    tour.check("overview-of-a-user")
    page.goto(tour.node + "/settings")
    tour.check("error")


def all_pages(page, given):
    tour = Tour(page, given)
    sign_in(page, tour.node + "/pools", given["tokens"]["admin"])
    try:
        pages = start_work(tour)
        visit_all(tour, pages)
        ask_questions(tour, pages)
        lose_spark(tour)
    finally:
        print("\n".join(tour.faults))
    assert not tour.faults
