"""Prints the rows of a query: `adbc.py URL SQL [first]`. With `first`, reads one row and stays connected."""

import signal
import sys

from adbc_driver_spark import dbapi

with dbapi.connect(sys.argv[1]) as connection, connection.cursor() as cursor:
    cursor.execute(sys.argv[2])
    if sys.argv[3:]:
        cursor.fetchone()
        cursor.close()
        signal.pause()
    print(cursor.fetchall())
