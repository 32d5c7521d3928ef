"""visitor.py ADDRESS: begins 20 requests a second until SIGTERM, and prints the longest time without an answer, in ms."""
import http.client
import signal
import sys
import threading
import time

answers = [time.monotonic()]


def visit():
    connection = http.client.HTTPConnection(sys.argv[1], timeout=1)
    try:
        connection.request("GET", "/", headers={"Host": "app.test"})
        if connection.getresponse().status == 200:
            answers.append(time.monotonic())
    except (OSError, http.client.HTTPException):
        pass
    connection.close()


signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
while signal.sigtimedwait([signal.SIGTERM], 0.05) is None:
    threading.Thread(target=visit, daemon=True).start()
times = sorted(answers + [time.monotonic()])
print(round(1000 * max(b - a for a, b in zip(times, times[1:]))))
