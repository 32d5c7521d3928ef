"""Tests our server (wire_server) with a stock gRPC client and with hand-written HTTP/2 frames."""
import os
import socket
import ssl
import struct
import subprocess
import sys
import tempfile
import time

try:
    import grpc
except ImportError:
    print("skipped: python3-grpcio is not installed")
    sys.exit(77)

TIMEOUT_S = 120  # ends a test that hangs


def encode_varint(n):
    out = b""
    while n > 127:
        out += bytes([n & 127 | 128])
        n >>= 7
    return out + bytes([n])


def encode_msg(data=b"", count=0):
    """Encodes a wire.Msg (see wire.proto)."""
    out = b""
    if data:
        out += b"\x0a" + encode_varint(len(data)) + data
    if count:
        out += b"\x10" + encode_varint(count)
    return out


class Fixture:
    def __init__(self, program):
        self.directory = tempfile.TemporaryDirectory()
        self.server = subprocess.Popen([program, self.directory.name], stdin=subprocess.PIPE,
                                       stdout=subprocess.PIPE, text=True)
        self.port = int(self.server.stdout.readline().split()[1])

    def read_file(self, name):
        with open(os.path.join(self.directory.name, name), "rb") as f:
            return f.read()

    def path(self, name):
        return os.path.join(self.directory.name, name)

    def open_channel(self, role):
        key, cert = (self.read_file(role + ".key"), self.read_file(role + ".pem")) if role else (None, None)
        # Our certificates contain a node ID instead of a host name, so the client is told to expect that ID.
        credentials = grpc.ssl_channel_credentials(self.read_file("ca.pem"), key, cert)
        return grpc.secure_channel("127.0.0.1:%d" % self.port, credentials, [
            ("grpc.ssl_target_name_override", "0000000000abc"),
            ("grpc.max_receive_message_length", -1), ("grpc.max_send_message_length", -1)])

    def close(self):
        self.server.stdin.close()
        rc = self.server.wait(10)
        self.directory.cleanup()
        return rc


def expect_error(call, code, text=""):
    try:
        call()
    except grpc.RpcError as e:
        assert e.code() == code, (e.code(), e.details())
        assert text in e.details(), e.details()
        return e
    raise AssertionError("the call succeeded, but should have failed")


def unary_calls_work(fixture, channel):
    call = channel.unary_unary("/wire.Echo/Unary")
    for n in (0, 1, 1000, 3900000):
        assert call(encode_msg(b"x" * n), timeout=TIMEOUT_S) == encode_msg(b"x" * n)
    for _ in range(500):
        assert call(encode_msg(b"abc")) == encode_msg(b"abc")


def server_streaming_works(fixture, channel):
    received = list(channel.unary_stream("/wire.Echo/Server")(encode_msg(b"y" * 16384, 500), timeout=TIMEOUT_S))
    assert len(received) == 500
    assert received[499] == encode_msg(b"y" * 16384, 500)


def client_streaming_works(fixture, channel):
    received = channel.stream_unary("/wire.Echo/Client")((encode_msg(b"z" * 10000) for _ in range(300)), timeout=TIMEOUT_S)
    assert received == encode_msg(count=300), received


def bidirectional_streaming_works(fixture, channel):
    messages = [encode_msg(b"m%d" % i) for i in range(200)]
    assert list(channel.stream_stream("/wire.Echo/Bidi")(iter(messages), timeout=TIMEOUT_S)) == messages


def an_error_keeps_its_code_and_text(fixture, channel):
    e = expect_error(lambda: channel.unary_unary("/wire.Echo/Error")(encode_msg()), grpc.StatusCode.NOT_FOUND)
    assert e.details() == "no 100% m\u00e4tch", e.details()
    assert dict(e.trailing_metadata())["swarm-code"] == "SW_ENOTFOUND"


def a_deadline_ends_the_call_on_both_sides(fixture, channel):
    # The deadline is long, because the call must reach the server before it, even on a busy host.
    start_time = time.monotonic()
    expect_error(lambda: channel.unary_unary("/wire.Echo/Slow")(encode_msg(), timeout=15),
                 grpc.StatusCode.DEADLINE_EXCEEDED)
    assert time.monotonic() - start_time > 14
    assert fixture.server.stdout.readline() in ("end SW_ECANCELED\n", "end SW_ETIMEOUT\n")


def a_cancellation_reaches_the_server(fixture, channel):
    future = channel.unary_unary("/wire.Echo/Slow").future(encode_msg(), wait_for_ready=True)
    channel.unary_unary("/wire.Echo/Unary")(encode_msg())  # ensures that the slow call has reached the server
    future.cancel()
    assert fixture.server.stdout.readline() == "end SW_ECANCELED\n"


def a_caller_without_a_certificate_is_refused(fixture, channel):
    with fixture.open_channel(None) as c:
        expect_error(lambda: c.unary_unary("/wire.Echo/Unary")(encode_msg(), timeout=TIMEOUT_S),
                     grpc.StatusCode.UNAUTHENTICATED, "worker")


def a_caller_with_the_wrong_role_is_refused(fixture, channel):
    with fixture.open_channel("worker") as c:
        expect_error(lambda: c.unary_unary("/wire.Echo/Manager")(encode_msg(), timeout=TIMEOUT_S),
                     grpc.StatusCode.PERMISSION_DENIED, "requires the manager role")
    assert channel.unary_unary("/wire.Echo/Manager")(encode_msg(b"a")) == encode_msg(b"a")


def an_oversized_message_is_refused(fixture, channel):
    expect_error(lambda: channel.unary_unary("/wire.Echo/Unary")(encode_msg(b"x" * 5000000), timeout=TIMEOUT_S),
                 grpc.StatusCode.RESOURCE_EXHAUSTED, "at most 4194304")


def an_unknown_method_is_unimplemented(fixture, channel):
    expect_error(lambda: channel.unary_unary("/wire.Echo/Nothing")(encode_msg()), grpc.StatusCode.UNIMPLEMENTED)
    expect_error(lambda: channel.unary_unary("/no.Such/Thing")(encode_msg()), grpc.StatusCode.UNIMPLEMENTED)


def a_malformed_message_is_refused(fixture, channel):
    expect_error(lambda: channel.unary_unary("/wire.Echo/Unary")(b"\xff\xff"),
                 grpc.StatusCode.INVALID_ARGUMENT)


class RawClient:
    """A minimal HTTP/2 client, for traffic that a stock client can't be made to send."""
    DATA, HEADERS, RST_STREAM, SETTINGS, PING, GOAWAY, WINDOW_UPDATE = 0, 1, 3, 4, 6, 7, 8  # frame types
    END_STREAM, ACK, END_HEADERS = 1, 1, 4  # frame flags

    def __init__(self, fixture, role):
        ctx = ssl.create_default_context(cafile=fixture.path("ca.pem"))
        ctx.check_hostname = False
        ctx.load_cert_chain(fixture.path(role + ".pem"), fixture.path(role + ".key"))
        ctx.set_alpn_protocols(["h2"])
        self.socket = ctx.wrap_socket(socket.create_connection(("127.0.0.1", fixture.port)))
        self.socket.settimeout(TIMEOUT_S)
        self.buffer = b""
        self.socket.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + self.encode_frame(self.SETTINGS) +
                            self.encode_frame(self.WINDOW_UPDATE, body=struct.pack(">I", 1 << 30)))

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.socket.close()

    @staticmethod
    def encode_frame(kind, flags=0, stream=0, body=b""):
        return struct.pack(">I", len(body))[1:] + bytes([kind, flags]) + \
            struct.pack(">I", stream) + body

    def encode_call(self, stream, path, body, headers=()):
        def encode_header(k, v):  # as an HPACK literal, without indexing or Huffman coding
            return b"\x00" + bytes([len(k)]) + k + bytes([len(v)]) + v

        header_block = b"".join(encode_header(k, v) for k, v in [
            (b":method", b"POST"), (b":scheme", b"https"), (b":path", path),
            (b":authority", b"x"), (b"te", b"trailers"),
            (b"content-type", b"application/grpc"), *headers])
        return self.encode_frame(self.HEADERS, self.END_HEADERS, stream, header_block) + \
            self.encode_frame(self.DATA, self.END_STREAM, stream, struct.pack(">BI", 0, len(body)) + body)

    def receive_frames(self):
        """Yields (kind, flags, stream, body) for each frame, until the server closes the connection."""
        while True:
            while len(self.buffer) >= 9:
                body_len = int.from_bytes(self.buffer[:3], "big")
                if len(self.buffer) < 9 + body_len:
                    break
                yield (self.buffer[3], self.buffer[4],
                       int.from_bytes(self.buffer[5:9], "big") & 0x7fffffff, self.buffer[9:9 + body_len])
                self.buffer = self.buffer[9 + body_len:]
            chunk = self.socket.recv(65536)
            if not chunk:
                return
            self.buffer += chunk

    def call_and_cancel(self, n_calls):
        """Makes calls, and cancels each immediately. If the server sends a GOAWAY frame, returns its body."""
        batch_size = 500
        cancel_code = struct.pack(">I", 8)  # HTTP/2's error code CANCEL
        body = encode_msg(b"x", 100000)
        for i in range(0, n_calls, batch_size):
            out = b""
            for stream in range(2 * i + 1, 2 * (i + batch_size), 2):
                out += self.encode_call(stream, b"/wire.Echo/Server", body) + \
                    self.encode_frame(self.RST_STREAM, 0, stream, cancel_code)
            self.socket.sendall(out + self.encode_frame(self.PING, body=struct.pack(">Q", i)))
            for kind, flags, _, data in self.receive_frames():
                if kind == self.GOAWAY:
                    return data
                if kind == self.PING and flags & self.ACK:
                    break
            else:
                raise AssertionError("the server closed the connection without a GOAWAY")
        return None


def quick_cancellations_are_tolerated(fixture, channel):
    # Cancel each call as soon as it starts. The stock client can't be used for this: it sometimes resets a stream
    # before sending the stream's headers, which is a fatal protocol error (grpc/grpc#19655).
    with RawClient(fixture, "manager") as raw:
        assert raw.call_and_cancel(9000) is None
        raw.socket.sendall(raw.encode_call(20001, b"/wire.Echo/Unary", encode_msg(b"ok")))
        assert any(kind == raw.DATA and stream == 20001 and body.endswith(encode_msg(b"ok"))
                   for kind, _, stream, body in raw.receive_frames()), "the server did not answer"
    # Cancel each call after its first reply.
    start_streaming_call = channel.unary_stream("/wire.Echo/Server")
    for _ in range(30):
        call = start_streaming_call(encode_msg(b"x", 100000))
        next(call)
        call.cancel()
    assert channel.unary_unary("/wire.Echo/Unary")(encode_msg(b"ok"), timeout=TIMEOUT_S) == encode_msg(b"ok")


def a_flood_of_cancellations_ends_the_connection(fixture, channel):
    """A flood of cancellations counts as an attack (CVE-2023-44487), even if it comes from a manager."""
    with RawClient(fixture, "manager") as raw:
        try:
            assert raw.call_and_cancel(50000) is not None, "no GOAWAY after 50,000 cancellations"
        except OSError:  # the server closed the connection in the middle of a batch
            pass


def health_can_be_checked_and_watched(fixture, channel):
    check = channel.unary_unary("/grpc.health.v1.Health/Check")
    serving_response = b"\x08\x01"  # a HealthCheckResponse with the status SERVING
    assert check(b"") == serving_response
    assert check(b"\x0a\x09wire.Echo") == serving_response
    expect_error(lambda: check(b"\x0a\x04none"), grpc.StatusCode.NOT_FOUND)
    watch = channel.unary_stream("/grpc.health.v1.Health/Watch")(b"")
    assert next(watch) == serving_response
    watch.cancel()


def the_server_enforces_deadlines(fixture, channel):
    """The server ends a call at its deadline, even if the client does not reset the stream."""
    with RawClient(fixture, "worker") as raw:
        start_time = time.monotonic()
        raw.socket.sendall(raw.encode_call(1, b"/wire.Echo/Slow", b"", [(b"grpc-timeout", b"300m")]))
        for kind, flags, stream, _ in raw.receive_frames():
            if kind == raw.HEADERS and stream == 1:
                break
        else:
            raise AssertionError("the server closed the connection without answering")
        elapsed_s = time.monotonic() - start_time
        assert flags & raw.END_STREAM, "the response did not end the stream"
        assert elapsed_s > 0.25, elapsed_s
        assert fixture.server.stdout.readline() == "end SW_ETIMEOUT\n"


def http1_is_refused(fixture, channel):
    ctx = ssl.create_default_context(cafile=fixture.path("ca.pem"))
    ctx.check_hostname = False
    ctx.set_alpn_protocols(["http/1.1"])
    try:
        with ctx.wrap_socket(socket.create_connection(("127.0.0.1", fixture.port))) as s:
            s.recv(1)
    except ssl.SSLError:
        return
    raise AssertionError("http/1.1 was accepted")


TESTS = [
    unary_calls_work,
    server_streaming_works,
    client_streaming_works,
    bidirectional_streaming_works,
    an_error_keeps_its_code_and_text,
    a_deadline_ends_the_call_on_both_sides,
    a_cancellation_reaches_the_server,
    a_caller_without_a_certificate_is_refused,
    a_caller_with_the_wrong_role_is_refused,
    an_oversized_message_is_refused,
    an_unknown_method_is_unimplemented,
    a_malformed_message_is_refused,
    quick_cancellations_are_tolerated,
    a_flood_of_cancellations_ends_the_connection,
    health_can_be_checked_and_watched,
    the_server_enforces_deadlines,
    http1_is_refused,
]


def main():
    fixture = Fixture(sys.argv[1])
    n_failed = 0
    with fixture.open_channel("manager") as channel:
        for test in TESTS:
            try:
                test(fixture, channel)
                print("ok     ", test.__name__, flush=True)
            except Exception as e:
                n_failed += 1
                print("FAILED ", test.__name__, type(e).__name__, e, flush=True)
    rc = fixture.close()
    print("%d passed, %d failed; the server exited with status %d" % (len(TESTS) - n_failed, n_failed, rc))
    return 1 if n_failed or rc else 0


sys.exit(main())
