"""A notebook: `notebook.py URL`. Each line of standard input is a cell, as a JSON string. Runs the cells, and prints
for each the value of its last expression, or its exception, as a line of JSON.

The variable TARGET can have several addresses for the URL's host, in gRPC's format, such as
`ipv4:127.0.0.1:1,127.0.0.1:2`. It replaces a DNS name with several addresses.
"""

import ast
import json
import logging
import os
import queue
import sys
import threading

from pyspark.sql.connect.client import DefaultChannelBuilder
from pyspark.sql.connect.session import SparkSession


class Target(DefaultChannelBuilder):
    endpoint = os.environ.get("TARGET")


def channels(url):
    if Target.endpoint:
        # Without this option, gRPC sends the whole list of addresses as the host name.
        authority = ("grpc.default_authority", "coordinators")
        # gRPC enlarges its flow-control window by what it measures. A fixed, large one makes each run the hard case.
        return Target(url, [authority, ("grpc.http2.bdp_probe", 0), ("grpc.http2.lookahead_bytes", 24 << 20)])
    return DefaultChannelBuilder(url)


def error_of(error):
    condition = getattr(error, "getCondition", lambda: None)
    return {"class": condition(), "message": f"{type(error).__name__}: {error}"}


def run(cell, names):
    *statements, last = ast.parse(cell).body
    if not isinstance(last, ast.Expr):
        statements, last = [*statements, last], None
    exec(compile(ast.Module(statements, []), "cell", "exec"), names)
    return last and eval(compile(ast.Expression(last.value), "cell", "eval"), names)


def read(cells):
    for line in sys.stdin:
        cells.put(json.loads(line))
    # The test has ended. A cell that still runs must not outlive it.
    os._exit(0)


def main():
    # PySpark prints the server's stack trace of each error.
    logging.disable()
    cells = queue.Queue()
    threading.Thread(target=read, args=[cells], daemon=True).start()
    names = {}
    while True:
        cell = cells.get()
        try:
            if "spark" not in names:
                names["spark"] = SparkSession.builder.channelBuilder(channels(sys.argv[1])).create()
            outcome = {"value": run(cell, names)}
        except Exception as error:
            outcome = {"error": error_of(error)}
        print(json.dumps(outcome, default=str), flush=True)


main()
