"""Prints the rows of a query: `adbc.py URL SQL`."""

import sys

from adbc_driver_spark import dbapi

with dbapi.connect(sys.argv[1]) as connection, connection.cursor() as cursor:
    cursor.execute(sys.argv[2])
    print(cursor.fetchall())
