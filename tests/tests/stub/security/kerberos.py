"""A client of SASL GSSAPI that can also do what real ones never do. It uses the ticket in KRB5CCNAME.

kerberos.py token SERVICE       prints a new token, for the header `Negotiate`
kerberos.py begin PORT TOKEN    sends a token that the node must accept
kerberos.py send PORT TOKEN     prints why the node refuses a token
kerberos.py cases PORT          as `alice`, on a node that offers `auth` and `auth-conf`
kerberos.py open PORT AUTHZID   prints the answer to `OpenSession`
kerberos.py hold PORT FILE      starts a statement, prints `open`, and goes on when the file exists
"""

import base64
import ctypes
import os
import socket
import struct
import sys
from ctypes import byref

from libra_kit import equal, fails, run_cases, wait_until

GSS = ctypes.CDLL("libgssapi_krb5.so.2")
AUTH, INTEGRITY, CONFIDENTIALITY = 1, 2, 4
START, OK, BAD, COMPLETE = 1, 2, 3, 5
# Mutual authentication, replays, sequence, confidentiality, integrity.
FLAGS = 2 | 4 | 8 | 16 | 32


class Buffer(ctypes.Structure):
    _fields_ = [("length", ctypes.c_size_t), ("value", ctypes.c_char_p)]


def call(function, *arguments, last=()):
    """Calls a function of the library. Bytes become buffers. Returns the buffer that follows `arguments`."""
    output = (ctypes.c_size_t * 2)()
    arguments = [byref(Buffer(len(it), it)) if isinstance(it, bytes) else it for it in arguments]
    status = function(byref(ctypes.c_uint32()), *arguments, output, *last)
    assert status in (0, 1), f"{function.__name__}: {status:#x}"
    return ctypes.string_at(output[1], output[0])


class Context:
    def __init__(self, service="hive/localhost"):
        self.name, self.handle, text = ctypes.c_void_p(), ctypes.c_void_p(), f"{service}@LIBRA.TEST".encode()
        GSS.gss_import_name(byref(ctypes.c_uint32()), byref(Buffer(len(text), text)), None, byref(self.name))

    def step(self, token=b""):
        start = (None, byref(self.handle), self.name, None, FLAGS, 0, None, token, None)
        return call(GSS.gss_init_sec_context, *start, last=(None, None))

    def wrap(self, message, is_secret):
        return call(GSS.gss_wrap, self.handle, int(is_secret), 0, message, None)

    def unwrap(self, token):
        is_secret = ctypes.c_int()
        return call(GSS.gss_unwrap, self.handle, token, last=(byref(is_secret), None)), bool(is_secret.value)


def frame(content):
    return struct.pack(">I", len(content)) + content


class Connection:
    def __init__(self):
        self.socket = socket.create_connection(("127.0.0.1", int(sys.argv[2])), timeout=60)
        self.input, self.context = self.socket.makefile("rb"), Context()
        self.socket.sendall(bytes([START]) + frame(b"GSSAPI"))

    def read_frame(self):
        return self.input.read(struct.unpack(">I", self.input.read(4))[0])

    def exchange(self, content):
        self.socket.sendall(bytes([OK]) + frame(content))
        status, answer = self.input.read(1)[0], self.read_frame()
        assert status != BAD, answer.decode()
        return answer

    def log_in(self, layer=CONFIDENTIALITY, buffer=2_000, authzid=""):
        self.layer, self.buffer = layer, buffer
        self.context.step(self.exchange(self.context.step()))
        self.offer, _ = self.context.unwrap(self.exchange(b""))
        self.exchange(self.context.wrap(bytes([layer]) + buffer.to_bytes(3) + authzid.encode(), False))
        return self

    def frames(self, message):
        if self.layer == AUTH:
            return frame(message)
        return b"".join(frame(self.context.wrap(message[at : at + 50_000], True)) for at in range(0, len(message), 50_000))

    def answer(self, at_least=1):
        answer = b""
        while len(answer) < at_least:
            part = self.read_frame()
            if self.layer != AUTH:
                assert len(part) <= self.buffer, f"a frame of {len(part)} bytes"
                part, is_secret = self.context.unwrap(part)
                assert is_secret
            answer += part
        return answer

    def ask(self, method, fields, at_least=1):
        self.socket.sendall(self.frames(message(method, fields)))
        return self.answer(at_least)

    def open(self):
        return handle(self.ask("OpenSession", OPEN))

    def execute(self, session, sql, is_async=False):
        return handle(self.ask("ExecuteStatement", session + b"\x0b\0\x02" + frame(sql) + b"\x02\0\x04" + bytes([is_async])))

    def fetch(self, operation, at_least=1):
        return self.ask("FetchResults", operation + b"\x0a\0\x03" + (10).to_bytes(8), at_least)


OPEN = b"\x08\0\x01\0\0\0\x09"


def message(method, fields):
    return b"\x80\x01\0\x01" + frame(method.encode()) + bytes(4) + b"\x0c\0\x01" + fields + b"\0\0"


def handle(answer):
    """The handle in an answer, as field 1 of a request."""
    at = answer.find(b"\x0b\0\x01\0\0\0\x10")
    assert at > 0, answer
    return b"\x0c\0\x01" * 2 + answer[at : at + 46] + b"\0\0"


def large_messages_pass_in_both_directions(layer):
    connection, text = Connection().log_in(layer, authzid="alice@LIBRA.TEST"), os.urandom(100_000).hex().encode()
    equal(connection.offer[0], AUTH | CONFIDENTIALITY)
    operation = connection.execute(connection.open(), b"SELECT '" + text + b"'")
    answer = connection.fetch(operation, len(text))
    while text not in answer:
        answer += connection.answer()


def only_one_offered_protection_can_be_chosen():
    for layer in (0, INTEGRITY, AUTH | CONFIDENTIALITY):
        fails(lambda: Connection().log_in(layer), "allowed: auth or auth-conf")
    fails(lambda: Connection().log_in(buffer=10), "at least 1024 bytes")


def a_tampered_or_unencrypted_sasl_frame_closes_the_connection():
    request = message("OpenSession", OPEN)

    def changed(it):
        sent = it.frames(request)
        return sent[:-1] + bytes([sent[-1] ^ 1])

    def repeated(it):
        it.socket.sendall(sent := it.frames(request))
        handle(it.answer())
        return sent

    def skipped(it):
        it.frames(request)
        return it.frames(request)

    for attack in (changed, repeated, skipped, lambda it: frame(it.context.wrap(request, False)), lambda _: frame(request)):
        connection = Connection().log_in()
        connection.socket.sendall(attack(connection))
        assert b"cannot verify or decrypt a SASL frame" in connection.answer()
        equal(connection.input.read(), b"")


def a_replayed_kerberos_token_is_rejected():
    token = Context().step()
    Connection().exchange(token)
    fails(lambda: Connection().exchange(token), "used before")


def hold(file):
    connection = Connection().log_in()
    session = connection.open()
    running = connection.execute(session, b"SELECT 'began before'", is_async=True)
    print("open", flush=True)
    wait_until(file, lambda: os.path.exists(file))
    wait_until("the rows", lambda: b"began before" in connection.fetch(running), 60)
    assert b"began after" in connection.fetch(connection.execute(session, b"SELECT 'began after'"))


match sys.argv[1:]:
    case ["token", service]:
        print(base64.b64encode(Context(service).step()).decode())
    case ["begin", _, token]:
        Connection().exchange(base64.b64decode(token))
    case ["send", _, token]:
        print(fails(lambda: Connection().exchange(base64.b64decode(token))))
    case ["open", _, authzid]:
        print(Connection().log_in(authzid=authzid).ask("OpenSession", OPEN))
    case ["hold", _, file]:
        hold(file)
    case ["cases", _]:
        run_cases([
            (large_messages_pass_in_both_directions, AUTH),
            (large_messages_pass_in_both_directions, CONFIDENTIALITY),
            only_one_offered_protection_can_be_chosen,
            a_tampered_or_unencrypted_sasl_frame_closes_the_connection,
            a_replayed_kerberos_token_is_rejected,
        ])
    case other:
        sys.exit(f"unknown arguments: {other}")
