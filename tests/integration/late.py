"""late.py FILE: measures this machine's scheduling delays, and keeps the longest so far in FILE, in ms."""
import sys
import time

longest_ms = 0
while True:
    due = time.monotonic() + 0.02
    time.sleep(0.02)
    delay_ms = int((time.monotonic() - due) * 1000)
    if delay_ms > longest_ms:
        longest_ms = delay_ms
        with open(sys.argv[1], "w") as f:
            f.write(str(delay_ms))
