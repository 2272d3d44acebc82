"""Files from spreadsheets, through `libra load`: drawn ones of five countries, and those of LibreOffice.

LIBRA_TEST_SEED and LIBRA_TEST_LOAD_FILES choose the drawn files.
"""

import csv
import datetime
import io
import os
import random
import subprocess
import tempfile
import zipfile
from collections import Counter, namedtuple
from decimal import Decimal
from pathlib import Path

import xlsxwriter
from libra_kit import IS_LONG, equal, long_only, request, run_cases, seed
from libra_kit.users import REST, TOKENS, api

FILES = tempfile.TemporaryDirectory()
DIRECTORY = Path(FILES.name)
admin = api("admin")

Country = namedtuple("Country", "separator mark group date encoding booleans")
COUNTRIES = [
    Country(",", ".", ",", "M/d/yyyy", "utf-8", ("FALSE", "TRUE")),  # United States
    Country("\t", ".", ",", "dd/MM/yyyy", "utf-16", ("FALSE", "TRUE")),  # United Kingdom, as "Unicode text"
    Country(";", ",", ".", "dd.MM.yyyy", "windows-1252", ("FALSCH", "WAHR")),  # Germany
    Country(";", ",", "\u202f", "dd/MM/yyyy", "utf-8-sig", ("FAUX", "VRAI")),  # France
    Country(";", ".", "\u2019", "dd.MM.yyyy", "utf-8-sig", ("FALSCH", "WAHR")),  # Switzerland
]
COLUMNS = ["id", "Name", "Order date", "amount", "pieces", "paid", "zip"]
NAMES = ["Müller; Söhne", 'The "Shop", Inc.', "two\nlines", "=1+2", " José", "5% €", None]


def load(file, *options):
    command = [os.environ["LIBRA_TEST_BIN"], "load", file, "--table", "sheets.t", *options]
    environment = os.environ | {"LIBRA_URL": REST, "LIBRA_TOKEN": TOKENS["admin"]}
    return subprocess.run(command, env=environment, capture_output=True, text=True, check=False)


def stored_rows():
    """A value that was stored as text fails here, or differs from the expected one."""
    number = "if(typeof(amount) = 'string', NULL, string(amount))"
    rows = admin.sql(f"SELECT id, Name, unix_date(`Order date`), {number}, pieces, paid, zip FROM sheets.t ORDER BY id")
    first_day = datetime.date(1970, 1, 1)
    return [[id, name, first_day + datetime.timedelta(days), amount and Decimal(amount), *rest] for id, name, days, amount, *rest in rows]


def draw_rows(draw):
    last_day, decimals = draw.choice([12, 28]), draw.choice([0, 2, 3])
    return [
        [
            id,
            draw.choice(NAMES[:-1] if id == 1 else NAMES),
            datetime.date(draw.randint(1990, 2040), draw.randint(1, 12), draw.randint(1, last_day)),
            Decimal(draw.randint(-(10 ** draw.randint(3, 7)), 10**6)).scaleb(-decimals),
            draw.choice([750, 1000, 2500, 12]),
            draw.choice([True, False]),
            "01067" if id == 1 else str(draw.randint(10_000, 99_999)),
        ]
        for id in range(1, draw.randint(3, 7))
    ]


def laid_out(rows, draw):
    """Returns the lines of a sheet, and whether the last one has totals."""
    lines = draw.choice([[], [["Sales, 2026"]], [["Sales"], []], [["Sales"], ["Region North"], []]]) + [COLUMNS]
    for row in rows:
        lines += [row, []] if draw.random() < 0.2 else [row]
    has_totals = draw.random() < 0.2
    if has_totals:
        lines.append([draw.choice(["Total", None]), None, None, sum(row[3] for row in rows), sum(row[4] for row in rows)])
    return [line + [None] * (len(COLUMNS) - len(line)) for line in lines], has_totals


def spelled(value, country, has_groups):
    if isinstance(value, bool):
        return country.booleans[value]
    if isinstance(value, datetime.date):
        pattern = country.date.replace("dd", "{0:02}").replace("d", "{0}").replace("MM", "{1:02}").replace("M", "{1}")
        return pattern.replace("yyyy", "{2}").format(value.day, value.month, value.year)
    if isinstance(value, int | Decimal):
        return format(value, "," if has_groups else "").translate({ord(","): country.group, ord("."): country.mark})
    return value


def write_csv(file, lines, country, has_groups):
    with open(file, "w", encoding=country.encoding, newline="") as out:
        csv.writer(out, delimiter=country.separator).writerows([spelled(it, country, has_groups) for it in line] for line in lines)


def write_workbook(file, lines):
    with xlsxwriter.Workbook(file, {"strings_to_formulas": False, "default_date_format": "yyyy-mm-dd"}) as workbook:
        sheet = workbook.add_worksheet()
        # The built-in formats 14 and 4 follow the reader's country.
        formats = {datetime.date: workbook.add_format({"num_format": 14}), Decimal: workbook.add_format({"num_format": 4})}
        for row, line in enumerate(lines):
            for column, value in enumerate(line):
                sheet.write(row, column, value, formats.get(type(value)))


def questions_about(rows, country, has_groups):
    """The options without which the values have two readings. A separator or a point can leave only one."""
    days = [row[2] for row in rows]
    has_other_dates = all(it.day <= 12 for it in days) and any(it.day != it.month for it in days)
    numbers = [spelled(value, country, has_groups).lstrip("-") for row in rows for value in row[3:5]]
    with_marks = [it.replace(",", ".").split(".") for it in numbers if "." in it or "," in it]
    is_unclear = all(len(it) == 2 and it[0].isdigit() and len(it[0]) <= 3 and it[0] != "0" and len(it[1]) == 3 for it in with_marks)
    has_commas = any("," in it for it in numbers)
    return {
        "--date-format": has_other_dates and "/" in country.date,
        "--decimal-mark": bool(with_marks) and is_unclear and (country.separator == ";" or has_commas),
        "--encoding": country.encoding == "windows-1252",
    }


def check_drawn_file(number):
    """Answers each question of the command. It must be one that the file leaves open."""
    draw = random.Random(f"{seed()} {number}")
    rows, has_groups = draw_rows(draw), draw.random() < 0.6
    lines, has_totals = laid_out(rows, draw)
    country = COUNTRIES[number % 6] if number % 6 < len(COUNTRIES) else None
    file = DIRECTORY / f"{number}.{'csv' if country else 'xlsx'}"
    answers = {"--skip-last-rows": "1"} if has_totals else {}
    if country:
        write_csv(file, lines, country, has_groups)
        right = {"--date-format": country.date, "--decimal-mark": country.mark, "--encoding": country.encoding}
        answers |= {option: right[option] for option, is_open in questions_about(rows, country, has_groups).items() if is_open}
    else:
        write_workbook(file, lines)
    if number % 4 == 0:
        admin.sql("DROP TABLE IF EXISTS sheets.t")
    else:
        columns = "id INT, Name STRING, `Order date` DATE, amount DECIMAL(12,3), pieces INT, paid BOOLEAN, zip STRING"
        admin.sql(f"CREATE TABLE IF NOT EXISTS sheets.t ({columns})")
    options = ["--mode", "overwrite"]
    while (ended := load(file, *options)).returncode:
        asked = [it for it in answers if it in ended.stderr and it not in options]
        assert asked and "(written: no)" in ended.stderr, f"file {number} of {country}, {lines}: {ended}"
        options += [asked[0], answers[asked[0]]]
    equal(stored_rows(), rows, f"file {number} of {country}, {lines}")
    if number % 4 == 0:
        admin.sql("DROP TABLE sheets.t")
    return options[2::2] or ["none"]


def each_value_of_a_drawn_file_comes_back():
    count = int(os.environ.get("LIBRA_TEST_LOAD_FILES", 180 if IS_LONG else 6))
    print(f"the questions about {count} files:", dict(Counter(it for number in range(count) for it in check_drawn_file(number))))


def a_workbook_beyond_the_limit_or_a_renamed_file_is_refused():
    file = DIRECTORY / "large.xlsx"
    with zipfile.ZipFile(file, "w", zipfile.ZIP_DEFLATED) as archive:
        archive.writestr("xl/sharedStrings.xml", b" " * (65 << 20))
    assert "large.xlsx has more than 64 MiB of texts" in load(file).stderr
    file.write_text("a,b\n1,2\n")
    assert "large.xlsx is no valid Excel workbook" in load(file).stderr


def libreoffice(language, file, target, *options):
    """Opens a file with the settings of a country, and saves it as `target`, which is a type and a filter."""
    profile, out = DIRECTORY / f"profile-{language}", Path(tempfile.mkdtemp(dir=DIRECTORY))
    (profile / "user").mkdir(parents=True, exist_ok=True)
    (profile / "user/registrymodifications.xcu").write_text(
        '<oor:items xmlns:oor="http://openoffice.org/2001/registry"><item oor:path="/org.openoffice.Setup/L10N">'
        f'<prop oor:name="ooSetupSystemLocale"><value>{language}</value></prop></item></oor:items>'
    )
    command = ["soffice", f"-env:UserInstallation={profile.as_uri()}", "--headless", *options, "--convert-to", target, "--outdir", out, file]
    ended = subprocess.run(command, capture_output=True, check=True, timeout=300)
    saved = list(out.iterdir())
    assert saved, ended
    return saved[0]


@long_only
def a_sheet_that_libreoffice_saves_is_loaded(language, separator, shown):
    rows = [
        [1, 'Müller; "Söhne"', datetime.date(2026, 3, 14), Decimal("1250.50"), 1000, True, "01067"],
        [2, "two\nlines", datetime.date(2026, 4, 2), Decimal("-7.25"), 750, False, "10115"],
    ]
    write_workbook(DIRECTORY / "orders.xlsx", [["Orders"], [], COLUMNS, *rows])
    # The numbers of the filter: separator, quote, and encoding, in which 76 is UTF-8 and 1 is Windows-1252.
    for target, options in [("xlsx", []), (f"csv:Text - txt - csv (StarCalc):{ord(separator)},34,76", []),
                            ("csv:Text - txt - csv (StarCalc):44,34,1", ["--encoding", "windows-1252"])]:
        saved = libreoffice(language, DIRECTORY / "orders.xlsx", target)
        assert target == "xlsx" or shown in saved.read_text("latin-1"), saved.read_text("latin-1")
        admin.sql("DROP TABLE IF EXISTS sheets.t")
        ended = load(saved, *options)
        assert ended.returncode == 0, ended
        equal(stored_rows(), rows, target)


@long_only
def libreoffice_sums_our_numbers_and_evaluates_no_text():
    texts = ["=1+2", "+1+2", "-1+2", "@SUM(1)", "\t=1+2"]
    values = ", ".join(f"('{text}', {number}.50BD / 4)" for number, text in enumerate(texts, -2))
    job = admin.run(f"SELECT * FROM VALUES {values} AS t(text, share)")["jobId"]
    for extension in ("csv", "xlsx"):
        file = DIRECTORY / f"download.{extension}"
        with request("GET", f"{REST}/statements/{job}/result.{extension}", None, admin.headers) as response:
            file.write_bytes(response.read())
        with zipfile.ZipFile(libreoffice("en-US", file, "ods")) as document:
            cells = document.read("content.xml").decode()
        assert "table:formula" not in cells, cells
        numbers = [float(it.split('"')[0]) for it in cells.split('office:value-type="float" office:value="')[1:]]
        equal((len(numbers), sum(numbers)), (len(texts), 0.125), extension)
        saved = libreoffice("en-US", file, "csv:Text - txt - csv (StarCalc):44,34,76").read_text()
        equal([row[0].replace("'", "").strip() for row in csv.reader(io.StringIO(saved))][1:], [it.strip() for it in texts], extension)


admin.sql("CREATE SCHEMA sheets")
run_cases(
    [
        each_value_of_a_drawn_file_comes_back,
        a_workbook_beyond_the_limit_or_a_renamed_file_is_refused,
        (a_sheet_that_libreoffice_saves_is_loaded, "en-US", ",", "1,250.50"),
        (a_sheet_that_libreoffice_saves_is_loaded, "de-DE", ";", "1.250,50"),
        libreoffice_sums_our_numbers_and_evaluates_no_text,
        (admin.sql, "DROP SCHEMA sheets CASCADE"),
    ]
)
