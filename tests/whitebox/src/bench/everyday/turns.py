"""Times a case on two sides, in turns."""

import itertools
import statistics
import time

from cases import SETUP
from clients import PySpark, Thrift
from libra_kit import equal

NUMBERS = itertools.count(1)
WARM_UP_QUERIES = 100


class Side:
    """The clients of one server. A plain server has one port, whose client stands in for all others."""

    def __init__(self, server):
        self.server, self.clients = server, {}

    def prepare(self):
        for sql in [*SETUP, *(f"SELECT -{it}" for it in range(WARM_UP_QUERIES))]:
            self.client(Thrift).rows(sql)
        return self

    def client(self, port):
        if len(self.server.ports) == 1:
            port = Thrift if "thrift" in self.server.ports else PySpark
        if port not in self.clients:
            client = self.clients[port] = port(self.server)
            client.server, client.opened, client.others = self.server, [], []
        return self.clients[port]

    def run(self, case, number):
        """Returns the time in ms, and the result."""
        client = self.client(case.port)
        began = time.perf_counter()
        result = case.run(client, number)
        elapsed_ms = (time.perf_counter() - began) * 1000
        while client.opened:
            client.opened.pop().close()
        return elapsed_ms, result

    def rows_after(self, case, number):
        return case.check and sorted(self.client(case.port).rows(case.check.format(number)))


def median_times(case, sides, turns):
    """Returns the median time of each side. All sides must have equal results. The first third of the runs is a warm-up."""
    turns *= 1 if case.is_slow else 4
    times = [[] for _ in sides]
    for _ in range(turns + max(1, turns // 2)):
        number, results = next(NUMBERS), []
        for side, of_side in zip(sides, times, strict=True):
            elapsed_ms, result = side.run(case, number)
            of_side.append(elapsed_ms)
            results.append(result)
        equal(results[0], results[1], case.name)
    equal(*(side.rows_after(case, number) for side in sides), case.name)
    return [statistics.median(it[-turns:]) for it in times]
