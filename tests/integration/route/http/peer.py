"""Clients and a server for what curl and nginx don't speak.

    websocket ADDRESS HOST FILE   creates FILE once connected, and exchanges data until FILE is deleted
    grpc-serve NAME               answers every call on port 9000 with NAME
    grpc-call ADDRESS HOST CA N   makes N calls on one connection, and prints how often each answer came
"""
import collections
import concurrent.futures
import os
import socket
import ssl
import sys
import time

import grpc


def websocket(address, host, flag):
    connection = ssl._create_unverified_context().wrap_socket(
        socket.create_connection((address, 443), 60), server_hostname=host)
    connection.sendall(f"GET / HTTP/1.1\r\nHost: {host}\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
                       "Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n".encode())
    lines = connection.makefile("rb")
    assert b" 101 " in lines.readline()
    while lines.readline().strip():
        pass
    open(flag, "w").close()
    is_last = False
    while not is_last:
        is_last = not os.path.exists(flag)
        connection.sendall(b"ping\n")
        assert lines.readline() == b"ping\n"
        time.sleep(0.2)


def grpc_serve(name):
    handler = grpc.unary_unary_rpc_method_handler(lambda request, context: name.encode())
    server = grpc.server(concurrent.futures.ThreadPoolExecutor(2),
                         [grpc.method_handlers_generic_handler("Test", {"Name": handler})])
    server.add_insecure_port("0.0.0.0:9000")
    server.start()
    server.wait_for_termination()


def grpc_call(address, host, ca, count):
    channel = grpc.secure_channel(f"{address}:443", grpc.ssl_channel_credentials(open(ca, "rb").read()),
                                  [("grpc.ssl_target_name_override", host), ("grpc.enable_http_proxy", 0)])
    answers = collections.Counter()
    for _ in range(int(count)):
        try:
            answers[channel.unary_unary("/Test/Name")(b"", timeout=60).decode()] += 1
        except grpc.RpcError as error:
            answers[f"status{error.code().value[0]}"] += 1
    print(*(f"{answer}={n}" for answer, n in sorted(answers.items())))


globals()[sys.argv[1].replace("-", "_")](*sys.argv[2:])
