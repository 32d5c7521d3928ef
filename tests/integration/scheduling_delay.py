"""scheduling_delay.py FILE: measures this machine's scheduling delays.

FILE always holds the longest delay so far, in milliseconds.
"""
import sys
import time

longest_ms = 0
while True:
    wake_time = time.monotonic() + 0.02
    time.sleep(0.02)
    delay_ms = int((time.monotonic() - wake_time) * 1000)
    if delay_ms > longest_ms:
        longest_ms = delay_ms
        with open(sys.argv[1], "w") as f:
            f.write(str(delay_ms))
