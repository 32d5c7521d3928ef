#!/usr/bin/env python3
"""Runs a command in a new terminal, and types into it: drive_terminal.py SCRIPT COMMAND...

Exits with the command's status. SCRIPT is a string with one of these actions on each line:

    type TEXT             sends the text, which may contain escapes such as \\n
    expect TEXT           waits until the command has printed the text
    size ROWS COLUMNS     resizes the terminal
    expect_resize TEXT    like `expect`, but keeps sending SIGWINCH while waiting
"""
import fcntl
import os
import pty
import select
import signal
import struct
import sys
import termios
import time

TIMEOUT_S = 120
output = b""  # received from the command, and not yet consumed by expect()


def read_more(fd, deadline):
    """Appends to `output`. Returns False at the deadline, or when the terminal is closed."""
    global output
    remaining_s = deadline - time.monotonic()
    if remaining_s <= 0 or not select.select([fd], [], [], remaining_s)[0]:
        return False
    try:
        data = os.read(fd, 65536)
    except OSError:
        return False
    output += data
    return bool(data)


def expect(fd, text):
    global output
    deadline = time.monotonic() + TIMEOUT_S
    while text not in output:
        if not read_more(fd, deadline):
            sys.exit(f"expected {text!r}, got {output[-600:]!r}")
    output = output[output.index(text) + len(text):]


def expect_resize(pid, fd, text):
    """Like expect(), but keeps sending SIGWINCH, in case the command was not yet listening when the size changed."""
    deadline = time.monotonic() + TIMEOUT_S
    while text not in output and time.monotonic() < deadline:
        os.kill(pid, signal.SIGWINCH)
        read_more(fd, time.monotonic() + 0.5)
    expect(fd, text)


def set_size(fd, rows, columns):
    fcntl.ioctl(fd, termios.TIOCSWINSZ, struct.pack("HHHH", rows, columns, 0, 0))


def main():
    pid, fd = pty.fork()
    if pid == 0:
        os.execvp(sys.argv[2], sys.argv[2:])
    set_size(fd, 24, 80)
    for line in sys.argv[1].splitlines():
        action, _, argument = line.strip().partition(" ")
        text = argument.encode().decode("unicode_escape").encode()
        if action == "type":
            os.write(fd, text)
        elif action == "expect":
            expect(fd, text)
        elif action == "expect_resize":
            expect_resize(pid, fd, text)
        elif action == "size":
            set_size(fd, *map(int, argument.split()))
    deadline = time.monotonic() + TIMEOUT_S
    while read_more(fd, deadline):
        pass
    _, status = os.waitpid(pid, 0)
    sys.exit(os.waitstatus_to_exitcode(status))


main()
