"""Tests of the console's SQL editor, in the browser that `run.py` starts."""

import contextlib
import json
import os
import re
import signal
from urllib.parse import quote

from console import HANGS, sign_in, sleeping, submit
from libra_kit import wait_until
from playwright.sync_api import expect
from tour import Tour

HOSTILE = "<img src=x onerror=alert(1)>"
ORDERS = """CREATE TABLE webshop.orders USING parquet AS SELECT id, date_add(DATE'2026-01-01', int(id / 6)) AS ordered_on,
  elt(int(id % 3) + 1, 'France', 'Germany', 'Spain') AS country,
  CAST(20 + id % 3 * 14 + id / (90 - id % 3 * 25) + pmod(hash(id), 40) AS DECIMAL(10,2)) AS amount,
  id % 5 AS `gift items` FROM range(0, 2190, 1, 1)"""
REVENUE = """-- Revenue by month and country
SELECT trunc(ordered_on, 'month') AS month, country, sum(amount) AS revenue, count(*) AS orders
FROM webshop.orders
WHERE ordered_on >= :since
GROUP BY ALL
ORDER BY month, country"""


class Editor:
    """The parts of one open editor."""

    def __init__(self, page, node=None):
        if node:
            page.goto(f"{node}/sql")
        self.page = page
        self.text = page.get_by_role("textbox", name="SQL", exact=True)
        self.tabs = page.get_by_role("tab")
        self.result = page.locator(".run:visible")
        self.cells = self.result.locator(".rows tbody td")

    def button(self, name):
        return self.page.get_by_role("button", name=name, exact=True)

    def column(self, number):
        return self.result.locator(f".rows tbody td:nth-child({number})")

    def node(self, name):
        return self.page.get_by_role("treeitem", name=re.compile(rf"^{name}\b"))

    def run(self, code):
        self.text.fill(code)
        self.text.press("Control+Enter")

    def new_tab(self, code):
        self.button("New tab").click()
        self.text.fill(code)

    def rename(self, name):
        self.button("Rename").click()
        self.page.get_by_role("textbox", name="Name").fill(name)
        self.page.keyboard.press("Enter")

    def stored(self):
        return self.page.evaluate("JSON.stringify(localStorage)")

    def until_stored(self, part):
        self.page.wait_for_function("part => JSON.stringify(localStorage).includes(part)", arg=part, polling=100)

    def link(self):
        self.button("Share").click()
        link = self.page.get_by_role("textbox", name="Link").input_value()
        self.page.keyboard.press("Escape")
        return link


def statements(page, node):
    return page.request.get(f"{node}/api/v1/statements").json()["statements"]


def choose_file(editor, name, text):
    with editor.page.expect_file_chooser() as chooser:
        editor.button("Load a file").click()
    chooser.value.set_files({"name": name, "mimeType": "text/csv", "buffer": text.encode()})
    return editor.page.get_by_role("dialog")


def a_file_is_previewed_and_loaded(page, given):
    node = given["nodes"][0]
    editor = Editor(page, node)
    expect(editor.text).to_be_enabled()

    def press_and_see_the_file_deleted(name):
        with page.expect_response(lambda it: it.request.method == "DELETE" and it.status == 204):
            dialog.get_by_role("button", name=name).click()

    dialog = choose_file(editor, "My towns.csv", "id,name\n1,a\n2\n")
    expect(dialog.get_by_role("alert")).to_contain_text("line 3 of My towns.csv")
    expect(editor.button("Load")).to_be_disabled()
    press_and_see_the_file_deleted("Cancel")

    choose_file(editor, "My towns.csv", f"id,name\n1,{HOSTILE}\n2,\n")
    expect(dialog.locator("th, tbody td")).to_have_text(["id", "name", "1", HOSTILE, "2", "NULL"])
    expect(dialog.get_by_label("Type of id")).to_have_value("BIGINT")
    assert all(it["code"].startswith("SELECT") for it in statements(page, node))
    press_and_see_the_file_deleted("Load")

    choose_file(editor, "more.json", '{"id": 4}')
    dialog.get_by_role("textbox", name="Table").fill("my_towns")
    editor.button("Load").click()
    expect(dialog.get_by_role("alert")).to_contain_text("already exists. No table has changed.")
    dialog.get_by_label("If it exists").select_option(label="Add the rows")
    press_and_see_the_file_deleted("Load")

    choose_file(editor, "Продажи.csv", "Towns;\n;\nname;id\nit's;1.000\nn/a;750\n")
    expect(dialog.get_by_role("alert")).to_contain_text("line 4 of Продажи.csv: `id` is '1.000', which leaves the decimal mark unclear")
    dialog.get_by_role("button", name="Decimal mark: ,").click()
    expect(dialog.get_by_role("list", name="Notes")).to_contain_text("the header is in line 3")
    expect(dialog.get_by_role("textbox", name="Table")).to_have_value("")
    dialog.get_by_label("Texts for NULL").fill("it's\nn/a")
    dialog.get_by_label("Type of id").fill("DECIMAL(6,1)")
    dialog.get_by_role("textbox", name="Table").fill("my_towns")
    expect(dialog.locator("tbody td")).to_have_text(["NULL", "1000.0", "NULL", "750.0"])
    dialog.get_by_label("If it exists").select_option(label="Add the rows")
    press_and_see_the_file_deleted("Load")
    editor.run("SELECT sum(id) FROM my_towns")
    expect(editor.cells).to_have_text(["1757"])
    editor.run("DROP TABLE my_towns")
    wait_until("the end of DROP", lambda: any("DROP" in it["code"] and it["state"] == "succeeded" for it in statements(page, node)))


def sql_runs_again_for_a_download_only_if_it_was_cut(page, given):
    node = given["nodes"][0]
    editor = Editor(page, node)
    editor.run("SELECT 7; SELECT 8")
    expect(editor.cells).to_have_text(["8"])
    with page.expect_download() as download:
        editor.result.get_by_role("link", name="csv").click()
    with open(download.value.path(), encoding="utf-8") as csv:
        assert csv.read().splitlines()[1] == "8"
    editor.button("1 SELECT").click()
    expect(editor.cells).to_have_text(["7"])
    # The text also outlives an error page in between, which replaces itself.
    page.route(f"{node}/sql", lambda route: route.continue_(url=f"{node}/nothing"), times=1)
    assert not page.reload().ok
    expect(editor.text).to_have_value("SELECT 7; SELECT 8")
    expect(editor.cells).to_have_text(["8"])
    assert len(statements(page, node)) == 2
    page.goto(f"{node}/statements/job-1")
    expect(page.locator(".sender")).to_contain_text("SQL editor")

    editor = Editor(page, node)
    # The tab refuses a statement while it restores its earlier results.
    expect(editor.cells).to_have_text(["8"])
    editor.run("SELECT '=1+2' AS text FROM range(100001)")
    expect(editor.result).to_contain_text("The query has more than these 100,000 rows.")
    expect(editor.result.get_by_role("link", name="csv")).to_have_count(0)
    page.once("dialog", lambda dialog: dialog.accept())
    editor.button("Download all rows…").click()
    with page.expect_download() as download:
        editor.result.get_by_role("link", name="csv").click()
    with open(download.value.path(), encoding="utf-8-sig") as csv:
        assert csv.read().splitlines() == ["text", *["'=1+2"] * 100_001]


def suggestion(editor, before, name):
    """Types the start of a name until the editor offers it. On a busy machine, a look-up can exceed Libra's limit of 5 s."""
    option = editor.page.get_by_role("option", name=name)

    def is_offered():
        editor.text.fill(before)
        editor.text.press_sequentially(name[:3])
        with contextlib.suppress(AssertionError):
            expect(option).to_be_visible(timeout=6_000)
        return option.is_visible()

    wait_until(f"the editor offers {name}", is_offered, seconds=60)
    return option


def names_are_completed_while_others_run(page, given):
    node = given["nodes"][0]
    editor = Editor(page, node)
    editor.run("CREATE SCHEMA IF NOT EXISTS market; CREATE OR REPLACE VIEW market.wheat AS SELECT 1 AS pears; "
               "CREATE OR REPLACE TEMP VIEW fruits AS SELECT 1 AS apples; EXPLAIN SELECT 1")
    plan = editor.result.locator("pre.alone")
    expect(plan).to_contain_text("== Physical Plan ==")
    assert plan.evaluate("plan => getComputedStyle(plan).whiteSpace.startsWith('pre')")
    assert plan.evaluate("plan => getComputedStyle(plan).fontFamily").endswith("monospace")
    # The only slot is taken.
    submit(node, HANGS, wait=0)
    suggestion(editor, "SELECT * FROM ", "fruits").click()
    expect(editor.text).to_have_value("SELECT * FROM fruits")
    suggestion(editor, "SELECT * FROM fruits WHERE ", "apples")
    suggestion(editor, "SELECT * FROM ", "market")
    suggestion(editor, "SELECT * FROM spark_catalog.", "market")
    suggestion(editor, "SELECT * FROM `market`.", "wheat")
    expect(page.locator("#words li")).to_have_text(["wheat"])  # Without the keyword WHERE.
    suggestion(editor, "SELECT * FROM spark_catalog.market.wheat WHERE ", "pears")
    suggestion(editor, "SELECT * FROM fruits, market.wheat AS o WHERE o.", "pears")
    suggestion(editor, "SELECT * FROM libra.system.", "daily_usage")
    suggestion(editor, "SELECT * FROM information_schema.tables WHERE ", "commit_action")
    assert len(statements(page, node)) == 5, "queries for names are no statements"
    editor.run("SELECT 1; SELECT 2")
    expect(editor.result.get_by_text("Waits: ")).to_be_visible()
    editor.button("Cancel").click()
    expect(editor.result.locator(".outcome")).to_contain_text("cancelled")
    expect(editor.button("Cancel")).to_be_disabled()
    assert len(statements(page, node)) == 6, "the second statement does not run"


def tabs_belong_to_one_user(page, given):
    given["ends_logins"] = True
    node, tokens = given["nodes"][0], given["tokens"]
    sign_in(page, f"{node}/sql", tokens["ann"])
    editor, other = Editor(page), Editor(page.context.new_page())
    expect(editor.tabs).to_have_count(1)
    editor.text.fill("SELECT 'of ann'")
    editor.until_stored("of ann")
    # Ann's login ends without a logout. Bob opens a shared link, which survives his login.
    page.context.clear_cookies()
    other.page.goto(f"{node}/sql#sql=SELECT+2")
    other.page.get_by_label("Token").fill(tokens["bob"])
    other.button("Log in").click()
    expect(other.text).to_have_value("SELECT 2")
    expect(other.tabs).to_have_count(1)
    # Ann's old page reloads at its next request.
    editor.button("Run").click()
    expect(page.locator(".who")).to_contain_text("bob")
    expect(editor.text).to_be_enabled()
    # The page has an empty tab too, if it has reloaded before Bob's tab was saved.
    assert set(page.evaluate("editorTabs().map(tab => tab.code)")) <= {"", "SELECT 2"}
    assert not any("of ann" in it["code"] for it in statements(page, node)), "ann's text does not run as bob"

    other.until_stored("SELECT 2")
    other.page.once("dialog", lambda dialog: dialog.dismiss())
    other.button("Log out").click()
    assert "SELECT 2" in other.stored()
    other.page.once("dialog", lambda dialog: dialog.accept())
    other.button("Log out").click()
    expect(other.page.get_by_label("Token")).to_be_visible()
    expect(editor.text).to_have_value("")
    assert "SELECT 2" not in other.stored() + page.evaluate("JSON.stringify(sessionStorage)")
    sign_in(other.page, f"{node}/sql", tokens["ann"])
    expect(other.text).to_have_value("SELECT 'of ann'")


def moves_when_its_node_dies(page, given):
    node, *others = given["nodes"]
    editor = Editor(page, node)
    editor.text.fill("SELECT 'in another tab'")
    editor.button("New tab").click()
    editor.run(f"{sleeping(8)}; SELECT 8")
    expect(editor.result.locator(".outcome")).to_contain_text("running")
    editor.text.fill("SELECT 'typed since'")
    os.killpg(given["group"], signal.SIGKILL)
    expect(page).to_have_url(re.compile("|".join(f"{other}/sql$" for other in others)))
    expect(editor.text).to_have_value("SELECT 'typed since'")
    # The new page gets the unsent statements in its URL, which anybody could have made. So they run only after a click.
    editor.button("Continue").click()
    expect(editor.cells).to_have_text(["8"])
    assert [it["state"] for it in statements(page, page.url.removesuffix("/sql"))] == ["succeeded"] * 2
    editor.tabs.first.click()
    expect(editor.text).to_have_value("SELECT 'in another tab'")


def layout(editor, tour):
    page = editor.page
    editor.run("SELECT id\n" + "\n" * 98 + "FROM range(500)")
    expect(editor.cells.first).to_have_text("0")
    numbers = page.locator("#line-numbers")
    assert numbers.inner_text().split() == [str(line) for line in range(1, 101)]
    editor.text.evaluate("text => { text.scrollTop = 700; }")
    expect(numbers).to_have_js_property("scrollTop", 700)
    for width, height in ((1920, 1080), (1366, 768)):
        page.set_viewport_size({"width": width, "height": height})
        assert page.locator("html").evaluate("it => it.scrollHeight") == height
        text, result = editor.text.bounding_box(), editor.result.bounding_box()
        assert result["y"] - text["y"] - text["height"] < 20 and round(result["y"] + result["height"]) == height
    divider = page.get_by_role("separator")
    divider.hover()
    page.mouse.down()
    page.mouse.move(600, 500)
    page.mouse.up()
    page.reload()
    expect(editor.cells.first).to_have_text("0")
    assert abs(divider.bounding_box()["y"] - 500) < 10


def tabs_and_links(editor, tour):
    page = editor.page
    editor.text.fill("SELECT 'first'")
    editor.rename(HOSTILE)
    # Until the new name is stored, another window sees the name "Query 1" as taken.
    editor.until_stored(HOSTILE)
    other = Editor(page.context.new_page(), tour.node)
    other.new_tab("SELECT 'other window'")
    editor.new_tab("SET fs.s3a.secret.key=hunter2; SELECT :password")
    page.get_by_role("textbox", name=":password").fill("hunter3")
    editor.rename("Credentials")
    for part in ("other window", "Credentials"):
        editor.until_stored(part)
    assert "hunter" not in editor.stored() + editor.link()
    page.reload()
    expect(editor.text).to_have_value(re.compile("hunter2"))
    other.page.close()

    # A new window has only what the browser keeps permanently.
    other = Editor(page.context.new_page(), tour.node)
    expect(other.tabs).to_have_text([HOSTILE, "Query 1", "Credentials"])
    expect(other.text).to_have_value("SET fs.s3a.secret.key=*********(redacted); SELECT :password")
    other.button("Run").click()
    expect(other.page.locator("#said")).to_contain_text("Enter the secret again")
    other.page.once("dialog", lambda dialog: dialog.accept())
    other.button("Close").click()
    expect(editor.tabs).to_have_count(2)
    expect(editor.text).to_have_value("SELECT 'other window'")
    other.page.close()

    code = "SELECT :n, 'ä & # + %20'"
    editor.text.fill(code)
    page.get_by_role("textbox", name=":n").fill("7")
    link, before = editor.link(), len(statements(page, tour.node))
    # The first opens in the open editor, the second loads the page.
    for count, start in ((3, "/sql"), (4, "/pools")):
        tour.open(start)
        page.goto(link)
        expect(editor.tabs).to_have_count(count)
        expect(editor.text).to_have_value(code)
        expect(page.get_by_text("This query came from a link, and has not run.").last).to_be_visible()
        expect(page).to_have_url(f"{tour.node}/sql")
    editor.button("Share").click()
    tour.check("editor-link")
    page.keyboard.press("Escape")
    editor.button("Run").click()
    expect(editor.cells).to_have_text(["7", "ä & # + %20"])

    # A forged failover URL can neither start a statement nor write a tab's key.
    forged = {"name": "Forged", "code": "SELECT 1", "isSelected": True, "runs": [{"code": "SELECT 1", "key": "k"}]}
    typed = {"page": "editor/anonymous/forged", "fields": forged, "tabs": [forged]}
    tour.open("/pools")
    tour.open("/sql#typed=" + quote(json.dumps(typed)))
    expect(editor.button("Continue")).to_be_visible()
    expect(editor.tabs).to_have_count(5)
    editor.button("Cancel").click()
    expect(editor.result).to_have_text("Cancelled.")
    assert len(statements(page, tour.node)) == before + 1


def sort_and_filter(editor, tour):
    page = editor.page
    # As doubles, the two large values of a column would be equal.
    big, small = ["9007199254740993", "9007199254740992"], ["0.10000000000000000002", "0.10000000000000000001"]
    editor.run(f"""SELECT big, CAST(exact AS DECIMAL(30,20)) AS exact, ratio, label AS `{HOSTILE}` FROM VALUES
        ({big[0]}, {small[0]}, double('NaN'), '{HOSTILE}'), (NULL, NULL, 10D, 'null'),
        ({big[1]}, {small[1]}, 9D, NULL), (-10, -2, -1D, 'pear') AS t(big, exact, ratio, label)""")
    expect(editor.column(4)).to_have_text([HOSTILE, "null", "null", "pear"])
    expect(page.locator("#main img")).to_have_count(0)
    for name, number, expected in (
        ("big bigint", 1, ["-10", big[1], big[0], "null"]),
        ("big bigint", 1, [*big, "-10", "null"]),
        ("big bigint", 1, [big[0], "null", big[1], "-10"]),
        ("exact decimal(30,20)", 2, ["-2." + "0" * 20, small[1], small[0], "null"]),
        ("ratio double", 3, ["-1.0", "9.0", "10.0", "NaN"]),
    ):
        editor.button(name).click()
        expect(editor.column(number)).to_have_text(expected)
    editor.button("Filter").click()
    for column, condition, expected in (
        ("big", f"> {big[1]}", [big[0]]),
        ("exact", f"= {small[1]}", [big[1]]),
        (HOSTILE, "null", [big[1]]),
        (HOSTILE, "PEA", ["-10"]),
    ):
        field = page.get_by_label(f"Filter {column}")
        field.fill(condition)
        expect(editor.column(1)).to_have_text(expected)
        field.fill("")
    page.get_by_label("Filter big").fill("> x")
    expect(page.get_by_label("Filter big")).to_have_attribute("aria-invalid", "true")
    tour.check("editor-table")

    editor.run("SELECT id FROM range(1500)")
    expect(editor.result).to_contain_text("cover only the first 1,000 of 1,500 rows")
    editor.result.locator(".rows").evaluate("rows => { rows.scrollTop = rows.scrollHeight; }")
    expect(editor.cells.nth(399)).to_have_text("399")
    page.get_by_label("Search the rows").fill("499")
    expect(editor.cells).to_have_text(["499"])
    editor.button("Load all").click()
    expect(editor.cells).to_have_text(["499", "1499"])
    expect(editor.result.get_by_role("status")).to_have_text("2 of 1,500 rows match.")


def parameters(editor, tour):
    page = editor.page
    fields = page.locator("#parameters label")
    editor.text.fill("""SELECT :price, typeof(:price), '1'::int, ':no ?', parse_json('{"a": 5}'):a AS `:no` -- :no ?
        /* :no /* nested */ ? */; SELECT ? + 1, ?; SELECT ?""")
    expect(fields).to_have_text([":price", "?1", "?2", "?3"])
    page.get_by_label("Type of :price").select_option("DECIMAL")
    editor.button("Run").click()
    expect(page.locator("#said")).to_have_text("Enter a value for :price.")
    page.keyboard.type("12.50")
    for marker, kind, value in (("?1", "BIGINT", "9007199254740992"), ("?3", "STRING", "it's")):
        page.get_by_label(f"Type of {marker}").select_option(kind)
        page.get_by_role("textbox", name=marker).fill(value)
    page.get_by_label("Type of ?2").select_option("NULL")
    editor.button("Run").click()
    expect(editor.cells).to_have_text(["it's"])
    editor.button("2 SELECT").click()
    expect(editor.cells).to_have_text(["9007199254740993", "null"])
    editor.button("1 SELECT").click()
    expect(editor.cells).to_have_text(["12.50", "decimal(4,2)", "1", ":no ?", "5"])
    tour.check("editor-parameters")

    job = submit(tour.node, "SELECT :n", parameters={"n": 9007199254740993})
    tour.open(f"/sql?job={job}")
    expect(editor.tabs).to_have_text(["Query 1", job])
    expect(page.get_by_role("textbox", name=":n")).to_have_value("9007199254740993")
    expect(page.get_by_label("Type of :n")).to_have_value("BIGINT")


def errors(editor, tour):
    page = editor.page
    editor.run("SELECT 1;\nSELECT country,\n  amuont\nFROM webshop.orders")
    expect(editor.result.locator(".message")).to_contain_text("`amuont` cannot be resolved")
    shown = editor.result.inner_text()
    assert "Project" not in shown and "slow" not in shown, shown
    expect(page.locator("#colours mark")).to_have_text("amuont")
    tour.check("editor-error")
    editor.result.get_by_text("Full message from Spark").click()
    assert "Project" in editor.result.inner_text()
    editor.button("Go to line 3").click()
    page.keyboard.insert_text("amount")
    expect(editor.text).to_have_value("SELECT 1;\nSELECT country,\n  amount\nFROM webshop.orders")
    editor.run("SELECT 1\nFROM range(1) r WEHRE true")
    expect(page.locator("#colours mark")).to_have_text("WEHRE")


def catalog(editor, tour):
    page = editor.page
    page.route("**/sql/names?*", lambda route: route.fulfill(status=504, json={"detail": "Spark did not answer"}))
    page.reload()
    expect(page.locator("#catalog")).to_contain_text("Spark did not answer")
    page.unroute("**/sql/names?*")
    editor.button("Try again").click()
    editor.node("webshop_new").click()
    expect(editor.node("webshop_new")).to_have_text("webshop_new empty")
    expect(page.locator("#tree [aria-level='3']")).to_have_count(0)
    page.get_by_label("Search the catalog").fill("ORDERS")
    expect(page.locator("#catalog-status")).to_contain_text("Searched")
    expect(editor.node("webshop_new")).to_have_count(0)
    expect(editor.node("large_orders")).to_have_text("large_orders view")
    orders = page.locator("[data-kind='table']").filter(has_text=re.compile(r"^orders\s*$")).last
    orders.click()
    expect(editor.node("amount")).to_have_text("amount decimal(10,2)")
    editor.text.fill("SELECT ")
    editor.node("gift items").click()
    page.keyboard.insert_text(" FROM ")
    orders.hover()
    orders.get_by_title("Insert the name").click()
    expect(editor.text).to_have_value("SELECT `gift items` FROM webshop.orders")

    editor.run("CREATE OR REPLACE TEMP VIEW my_orders AS SELECT 1 AS mine")
    temporary = editor.node("my_orders temporary view")
    expect(temporary).to_be_visible()
    expect(page.locator("#catalog-status")).to_contain_text("Searched")
    editor.text.fill("")
    temporary.hover()
    temporary.get_by_title("Insert the name").click()
    expect(editor.text).to_have_value("my_orders")
    temporary.locator("span").click()
    expect(editor.node("mine")).to_have_text("mine int")


def bar_chart(editor, tour):
    page = editor.page
    chart = editor.result.get_by_role("img")
    editor.run(f"SELECT * FROM VALUES ('{HOSTILE}', 30, 1), ('b', -10, NULL), ('{HOSTILE}', 10, 2) AS t(name, profit, stores)")
    editor.button("Bar chart").click()
    expect(chart).to_have_accessible_name(re.compile(re.escape(f"profit: lowest -10 at b, highest 40 at {HOSTILE}.")))
    high, low = chart.evaluate("chart => [...chart.querySelectorAll('.column')].map(bar => [bar.y.baseVal.value, bar.height.baseVal.value])")
    assert round(high[1] / low[1], 2) == 4 and round(sum(high) - low[0]) == 0, (high, low)
    editor.result.get_by_role("checkbox", name="stores").check()
    expect(editor.result.locator(".key")).to_have_text(["profit", "stores"])
    expect(chart.locator(".column")).to_have_count(3)
    expect(editor.result.locator(".notes")).to_contain_text("Rows with the same name are summed.")
    page.get_by_label("X axis").select_option("stores")
    expect(chart).to_have_accessible_name(re.compile("^Bar chart of 3 values of stores"))
    tour.check("editor-bars")


def chart_in_time_zone(editor, tour):
    editor.run("SET TIME ZONE 'Europe/Berlin'; "
               "SELECT date_trunc('month', DATE'2026-10-15') AS month, * "
               "FROM VALUES ('EU', 1, 5), ('EU', 2, 6), ('US', 1, 7) AS t(region, shop, mean)")
    expect(editor.result.get_by_role("cell", name="2026-10-01T00:00:00+02:00")).to_have_count(3)
    editor.button("Line chart").click()
    editor.result.get_by_role("checkbox", name="mean").check()
    editor.result.get_by_role("checkbox", name="shop").uncheck()
    expect(editor.result.locator(".key")).to_have_text(["EU, 1", "EU, 2", "US, 1"])
    editor.result.get_by_label("Series by").select_option(label="none")
    expect(editor.result.get_by_role("img")).to_have_accessible_name(re.compile("highest 18 at 2026-10-01T00"))
    tour.check("editor-series")


def line_chart(editor, tour):
    """deploy/docs/editor.png is the screenshot editor-laptop-light.png of this test."""
    page = editor.page
    chart = editor.result.get_by_role("img")
    editor.text.fill("SELECT * FROM webshop.large_orders")
    editor.rename("Large orders")
    editor.new_tab(REVENUE)
    editor.rename("Revenue by month")
    page.get_by_label("Type of :since").select_option("DATE")
    page.get_by_role("textbox", name=":since").fill("2026-01-01")
    editor.button("Run").click()
    editor.button("Line chart").click()
    expect(editor.result.locator(".key")).to_have_text(["France", "Germany", "Spain"])
    expect(chart.locator("circle")).to_have_count(36)
    editor.node("webshop").first.click()
    editor.node("orders").click()
    expect(editor.node("amount")).to_be_visible()
    editor.text.focus()
    page.mouse.move(0, 0)
    tour.check("editor")


def keyboard_alone(editor, tour):
    page, keys = editor.page, editor.page.keyboard

    def go_to(target, key="Tab"):
        expect(target).to_be_visible()
        for _ in range(40):
            if target.evaluate("it => it === document.activeElement"):
                return
            keys.press(key)
        raise AssertionError(f"{key} does not reach {target}")

    def press(*names):
        for name in names:
            keys.press(name)

    page.emulate_media(color_scheme="dark")
    expect(editor.text).to_be_focused()
    go_to(editor.button("New tab"), "Shift+Tab")
    press("Enter")
    keys.type("SELECT id, amount FROM ")
    go_to(page.get_by_label("Search the catalog"))
    keys.type("large_ord")
    expect(page.locator("#catalog-status")).to_contain_text("Searched")
    press("Tab", "End", "ArrowRight")
    expect(editor.node("amount")).to_be_visible()
    press("ArrowDown", "ArrowLeft", "Enter")
    keys.type(" WHERE id < :n ORDER BY id")
    go_to(page.get_by_role("textbox", name=":n"))
    keys.type("3")
    press("Tab", "ArrowDown", "Control+Enter")
    expect(editor.column(1)).to_have_text(["0", "1", "2"])
    divider = page.get_by_role("separator")
    go_to(divider)
    before = divider.bounding_box()["y"]
    press("ArrowUp")
    assert divider.bounding_box()["y"] < before - 20
    go_to(editor.button("Filter"))
    press("Enter")
    go_to(editor.button("id bigint"))
    press("Enter", "Enter")
    go_to(page.get_by_label("Filter id"))
    keys.type(">0")
    expect(editor.column(1)).to_have_text(["2", "1"])
    go_to(editor.button("Bar chart"), "Shift+Tab")
    press("Space")
    go_to(editor.result.get_by_role("checkbox", name="id"))
    press("Space")
    expect(editor.result.locator(".column")).to_have_count(4)
    go_to(editor.button("Share"), "Shift+Tab")
    press("Enter")
    expect(page.get_by_role("textbox", name="Link")).to_be_focused()
    press("Enter")
    expect(page.locator("#said")).to_have_text("Link copied.")
    go_to(editor.tabs.last, "Shift+Tab")
    press("F2")
    keys.type("Mine\n")
    expect(editor.tabs).to_have_text(["Query 1", "Mine"])
    press("ArrowLeft", "Delete")
    expect(editor.tabs).to_have_text(["Mine"])
    expect(editor.tabs).to_be_focused()


def upload(editor, tour):
    expect(editor.text).to_be_enabled()
    choose_file(editor, "cities.csv", "city,people,counted_on\nOslo,717710,2024-01-01\nBergen,291940,2024-01-01\n")
    expect(editor.button("Load")).to_be_enabled()
    tour.check("editor-load")


FEATURES = [upload, line_chart, bar_chart, layout, tabs_and_links, sort_and_filter, parameters, errors, catalog, keyboard_alone, chart_in_time_zone]


def all_features(page, given):
    """`Tour.check` runs the accessibility check in both themes, and saves the screenshots."""
    tour = Tour(page, given)
    for code in (
        "CREATE SCHEMA webshop",
        "CREATE SCHEMA webshop_new",
        ORDERS,
        "CREATE VIEW webshop.large_orders AS SELECT * FROM webshop.orders WHERE amount > 19",
    ):
        job = submit(tour.node, code)
        assert page.request.get(f"{tour.node}/api/v1/statements/{job}?wait=30").json()["state"] == "succeeded", code
    try:
        for feature in FEATURES:
            # Each feature begins with a browser that has no tabs.
            tour.open("/pools")
            page.evaluate("localStorage.clear(); sessionStorage.clear()")
            feature(Editor(page, tour.node), tour)
    finally:
        print("\n".join(tour.faults))
        for schema in ("webshop", "webshop_new"):
            submit(tour.node, f"DROP SCHEMA {schema} CASCADE")
    assert not tour.faults
