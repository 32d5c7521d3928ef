"""Compares the cold build of a context of 40,000 files with its rebuild after one file has changed."""
import os
import statistics

from lab import Lab, timed

with Lab("context", 1, 1) as lab:
    for i in range(40000):
        path = lab.work_dir / f"app/d{i // 2000}/d{i // 40}/f{i}.js"
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(os.urandom(100 + i * 37 % 3900).hex())
    (lab.work_dir / "app/Dockerfile").write_text("FROM busybox\nCOPY . /app\n")
    lab.ctl("image", "pull", "busybox")
    os.sync()

    def build(edit=None):
        if edit is not None:
            (lab.work_dir / "app/d0/d0/f0.js").write_text(str(edit))
        return timed(lambda: lab.ctl("image", "build", "-q", "-t", "app", lab.work_dir / "app"))

    cold = build()
    print(f"cold build              {cold:6.2f} s")
    for label, edits, target in ("nothing changed", [None] * 3, ""), ("one file changed", range(3), "; target: 0.2"):
        seconds = statistics.median(build(edit) for edit in edits)
        print(f"{label:23} {seconds:6.2f} s, {seconds / cold:.2f} of the cold build{target}")
