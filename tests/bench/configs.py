"""Measures a manager's memory after 200 configs of 1 MB were made and removed."""
import os
import time

from lab import Lab, status_mib

SETTLE_S = 15

with Lab("configs", 3, 3) as lab:
    def show(label):
        print(f"{label:28}", ", ".join(f"{status_mib(lab.manager_pid(node), 'VmRSS'):.0f} MiB" for node in lab.nodes))

    show("RSS of three idle managers")
    for i in range(200):
        (lab.work_dir / "config").write_bytes(os.urandom(1000000))
        lab.ctl("config", "create", f"c{i}", lab.work_dir / "config")
    show("with the configs")
    lab.ctl("config", "rm", *(f"c{i}" for i in range(200)))
    time.sleep(SETTLE_S)
    show(f"{SETTLE_S} s after their removal")
    print("target: at most 40 MiB")
