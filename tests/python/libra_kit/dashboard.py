"""A shop's dashboard: Parquet tables of 10^4 to 10^6 rows, and queries whose literals change. Spark and DuckDB accept each query."""

import itertools
import random
from datetime import date, timedelta
from pathlib import Path

import numpy
import pyarrow as pa
from pyarrow import parquet

# Only `sales` is partitioned, by `month`.
ROWS = {"customers": 10_000, "products": 10_000, "orders": 100_000, "sales": 1_000_000}
FIRST_DAY, DAYS = date(2025, 1, 1), 365
COUNTRIES = ["AT", "BR", "CA", "DE", "ES", "FR", "GB", "IN", "IT", "JP", "NL", "US"]
STATUSES = ["open", "paid", "shipped", "returned"]
# Each query has a total order, so all engines must return the same list of rows.
QUERIES = {
    "totals": "SELECT count(*), sum(total), avg(total), max(total) FROM orders WHERE day >= DATE '{day}' AND total > {amount}",
    "groups": """SELECT status, count(*) AS orders, sum(total) AS total FROM orders
        WHERE day BETWEEN DATE '{day}' AND DATE '{later}' AND items >= {few} GROUP BY status ORDER BY status""",
    "time series": """SELECT day, sum(price * quantity) AS revenue FROM sales
        WHERE month = {month} AND price > {price} GROUP BY day ORDER BY day""",
    "join": """SELECT c.country, count(*) AS orders, sum(o.total) AS total FROM orders o JOIN customers c ON o.customer = c.id
        WHERE o.day >= DATE '{day}' AND c.age > {age} GROUP BY c.country ORDER BY c.country""",
    "star join": """SELECT p.category, c.segment, sum(s.quantity) AS units, sum(s.price * s.quantity) AS revenue
        FROM sales s JOIN products p ON s.product = p.id JOIN customers c ON s.customer = c.id
        WHERE s.month = {month} AND c.country = '{country}' AND p.cost < {price}
        GROUP BY p.category, c.segment ORDER BY p.category, c.segment""",
    "look-up": "SELECT id, name, country, age FROM customers WHERE id = {customer}",
    "look-up in all partitions": "SELECT id, day, product, quantity, price FROM sales WHERE id = {sale}",
    "top rows": "SELECT id, customer, total FROM orders WHERE status = '{status}' AND day < DATE '{later}' ORDER BY total DESC, id LIMIT 20",
    "top groups": """SELECT product, sum(quantity) AS units FROM sales WHERE month BETWEEN {month} AND {month} + 1 AND price < {price}
        GROUP BY product ORDER BY units DESC, product LIMIT 10""",
    "distinct": """SELECT status, count(DISTINCT customer) AS customers FROM orders
        WHERE day BETWEEN DATE '{day}' AND DATE '{later}' AND total < {amount} GROUP BY status ORDER BY status""",
    "window": """SELECT category, id, cost FROM (
          SELECT category, id, cost, row_number() OVER (PARTITION BY category ORDER BY cost DESC, id) AS place FROM products WHERE cost < {price}
        ) ranked WHERE place <= 3 ORDER BY category, cost, id""",
    "subquery": """SELECT segment, count(*) AS customers FROM customers
        WHERE id IN (SELECT customer FROM orders WHERE total > {amount} AND day >= DATE '{day}') GROUP BY segment ORDER BY segment""",
}


def write_tables(directory):
    """Writes a directory for each table. The rows are always the same."""
    rng = numpy.random.default_rng(1)
    customers, products, orders, sales = ROWS.values()

    def numbers(count, low, high):
        return rng.integers(low, high, count, dtype="int32")

    def days(count):
        return numpy.datetime64(FIRST_DAY) + numpy.sort(numbers(count, 0, DAYS))

    def names(prefix, count):
        return [f"{prefix} {number}" for number in range(count)]

    columns = {
        "customers": {
            "name": names("customer", customers),
            "country": rng.choice(COUNTRIES, customers),
            "segment": rng.choice(names("segment", 5), customers),
            "age": numbers(customers, 18, 90),
        },
        "products": {
            "name": names("product", products),
            "category": rng.choice(names("category", 20), products),
            "cost": numbers(products, 100, 50_000) / 100,
        },
        "orders": {
            "customer": numbers(orders, 0, customers),
            "day": days(orders),
            "status": rng.choice(STATUSES, orders),
            "items": numbers(orders, 1, 10),
            "total": numbers(orders, 100, 200_000) / 100,
        },
        "sales": {
            "customer": numbers(sales, 0, customers),
            "product": numbers(sales, 0, products),
            "day": days(sales),
            "quantity": numbers(sales, 1, 10),
            "price": numbers(sales, 100, 50_000) / 100,
        },
    }
    for name, values in columns.items():
        table = pa.table({"id": numpy.arange(ROWS[name]), **values})
        parts = {name: table}
        if name == "sales":
            months = values["day"].astype("datetime64[M]").astype(int) % 12 + 1
            parts = {f"sales/month={month}": table.filter(months == month) for month in range(1, 13)}
        for path, rows in parts.items():
            Path(directory, path).mkdir(parents=True, exist_ok=True)
            parquet.write_table(rows, Path(directory, path, "rows.parquet"))


def definitions(location):
    """The statements that register the files of `write_tables` as tables of the current schema. `location` is their directory or URL."""
    return [*(f"CREATE TABLE {name} USING parquet LOCATION '{location}/{name}'" for name in ROWS), "MSCK REPAIR TABLE sales"]


def queries(seed):
    """Yields the queries in turns, without end, for tables in the current schema. No text repeats."""
    rng, seen = random.Random(seed), set()
    for template in itertools.cycle(QUERIES.values()):
        # A query has at least 1,000 texts. When they are used up, it is left out.
        texts = (template.format(**_draw_literals(rng)) for _ in range(100))
        if text := next((it for it in texts if it not in seen), None):
            seen.add(text)
            yield text


def _draw_literals(rng):
    day = FIRST_DAY + timedelta(rng.randrange(DAYS - 90))
    return {
        "day": day,
        "later": day + timedelta(rng.randint(7, 90)),
        "month": rng.randint(1, 11),
        "amount": rng.randint(10_000, 190_000) / 100,
        "price": rng.randint(10_000, 40_000) / 100,
        "few": rng.randint(1, 5),
        "age": rng.randint(18, 70),
        "country": rng.choice(COUNTRIES),
        "status": rng.choice(STATUSES),
        "customer": rng.randrange(ROWS["customers"]),
        "sale": rng.randrange(ROWS["sales"]),
    }
