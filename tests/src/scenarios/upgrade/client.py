"""Writes and reads through one port until a file exists: client.py PORT ADDRESS FILE PAUSE. Prints the outcome of each step."""

import http.client
import itertools
import os
import sys
import time
import uuid

from libra_kit import clients, ports
from thrift.transport.TTransport import TTransportException

# The scenario expects the statements with this text to fail. Nodes of both builds must store their errors alike.
FAILING = "SELECT raise_error('on purpose') FROM range(0, 1, 1, 1)"


class Rest(ports.Client):
    """Repeats a request with its idempotency key."""

    def run(self, sql):
        api = clients.Rest(f"http://{self.address}", headers={"Idempotency-Key": str(uuid.uuid4())})
        while True:
            try:
                return ports.first(api.sql(sql))
            except (OSError, http.client.HTTPException, clients.HttpError) as error:
                if getattr(error, "status", 503) != 503:
                    raise
                time.sleep(0.2)


def step(client, port, number, written):
    if number % 2 == 0:
        client.run(f"INSERT INTO markers VALUES ('{port}-{number}')")
        written.append(f"{port}-{number}")
        return "wrote"
    if number % 6 == 1:
        return f"wrong {client.run(FAILING)}"
    # PyHive's session ends with its connection. The other sessions must keep their view.
    table = "markers" if port == "thrift" else "my_markers"
    markers = "', '".join(written)
    count = client.run(f"SELECT count(*) FROM {table} WHERE marker IN ('{markers}')")
    return "read" if int(count) == len(written) else f"wrong {count} rows after {len(written)} writes"


def main(port, address, end_file, pause):
    client = {"rest": Rest, "connect": ports.PySpark, "thrift": ports.PyHive}[port](address, port, "none", "default")
    client.run("CREATE TEMPORARY VIEW my_markers AS SELECT * FROM markers")
    written = []
    for number in itertools.takewhile(lambda _: not os.path.exists(end_file), itertools.count()):
        try:
            outcome = step(client, port, number, written)
        except (TTransportException, ConnectionError):
            client.connect()
            outcome = "reconnected"
        except Exception as error:
            outcome = "raised" if "on purpose" in str(error) else f"failed {str(error)[:500]!r}"
        print("step", outcome, flush=True)
        time.sleep(float(pause))


main(*sys.argv[1:])
