"""Tests that the masks hide no more than they should, and that the judge and the recordings can be trusted."""
import pathlib
import tempfile
import unittest

from compare import OURS, REPLIES
from replies import recording
from replies.draw import draw_sequence
from replies.judge import Judge, compare_replies, compile_pattern, summarize
from replies.mask import Masker, parse_ms
from replies.recording import Sequence

EARLY, LATE = "2030-01-01T00:00:01.5Z", "2030-01-01T00:00:01.700000001Z"
INSPECT = "GET /containers/$ID/json"


def make_masker():
    masker = Masker({"container1x": "$NAME"}, 21000, sorts_env=False)
    masker.step_starts_ms = [parse_ms("2030-01-01T00:00:00Z"), parse_ms("2030-01-01T00:00:01Z")]
    return masker


class Masks(unittest.TestCase):
    def test_a_known_id_differs_from_any_other(self):
        masker = make_masker()
        masker.learn("a" * 64, "container")
        self.assertEqual(masker.flatten({"Id": "a" * 64, "Hostname": "a" * 12, "Other": "b" * 64}),
                         {"Id": "<container>", "Hostname": "<short container>", "Other": "<id>"})

    def test_what_the_sequence_has_chosen_stays(self):
        reply = {"A": "172.17.0.2", "B": "127.0.0.9", "C": "0.0.0.0", "D": "", "E": "02:00:00:00:00:07", "F": "02:42:ac:11:00:02"}
        self.assertEqual(make_masker().flatten(reply), reply | {"A": "<address>", "F": "<mac>"})
        self.assertEqual([make_masker().flatten({"HostPort": port})["HostPort"] for port in ("21000", "21001", "32768", "", 21000)],
                         ["$PORT", "21001", "<port>", "", "number $PORT"])

    def test_a_time_keeps_its_step_and_its_order(self):
        self.assertEqual(make_masker().flatten({"Created": "2030-01-01T00:00:00.999Z", "State": {"StartedAt": LATE, "FinishedAt": EARLY}}), {
            "Created": "<time in step 1>", "State.StartedAt": "<time in step 2>", "State.FinishedAt": "<time in step 2>",
            "(Created is not after State.StartedAt)": True, "(State.StartedAt is not after State.FinishedAt)": False})
        self.assertEqual(make_masker().flatten({"FinishedAt": "0001-01-01T00:00:00Z"}), {"FinishedAt": "0001-01-01T00:00:00Z"})
        self.assertFalse(make_masker().output({"stdout": f"{LATE} a\n{EARLY} b\n"})["(stdout is in order)"])

    def test_only_some_lists_have_no_order(self):
        mounts = [{"Destination": "/a"}, {"Destination": "/b"}]
        self.assertEqual(make_masker().flatten({"Mounts": mounts}), make_masker().flatten({"Mounts": mounts[::-1]}))
        self.assertEqual(make_masker().flatten({"Cmd": ["b", "a"]}), {"Cmd": ["b", "a"]})


class Judging(unittest.TestCase):
    def test_an_empty_field_differs_from_a_missing_one(self):
        flatten = make_masker().flatten
        self.assertEqual(compare_replies(flatten({"A": None, "B": [], "C": 0, "D": False}), flatten({"B": None, "C": "", "D": 0})),
                         ["A: null -> absent", 'C: 0 -> ""', "D: false -> 0"])

    def test_members_are_listed_in_place_of_their_object(self):
        self.assertEqual(compare_replies({"A": None}, {"A.B": 1}), ["A.B: absent -> 1"])

    def test_another_status_is_the_only_difference(self):
        self.assertEqual(compare_replies({"status": 200, "A": 1}, {"status": 409}), ["status: 200 -> 409"])

    def test_patterns(self):
        pattern = compile_pattern('[0].{A,B.*}: "x" -> *')
        self.assertEqual([bool(pattern.fullmatch(text)) for text in ('[0].A: "x" -> 1', '[0].B.C: "x" -> 2', '[0].AB: "x" -> 1', '0.A: "x" -> 1')],
                         [True, True, False, False])

    def test_the_two_sections_are_counted_apart(self):
        judge = Judge([(OURS, "container GET /containers/*/json A: 1 -> 2"), (REPLIES, "* B: 1 -> 2")])
        dockers = Sequence("container1", [INSPECT], [{"A": 1, "B": 1}])
        verdicts = [judge.judge(dockers, Sequence("container1", [INSPECT], [reply]))
                    for reply in ({"A": 1, "B": 1}, {"A": 2, "B": 1}, {"A": 2, "B": 2}, {"A": 3, "B": 1}, {"failure": "timed out"})]
        self.assertEqual(summarize(verdicts)[-1], "3 of 5 sequences match or differ only in listed kinds; 2 match in all but the fields that are ours")


class Recordings(unittest.TestCase):
    def test_replies_come_back_as_they_were_saved(self):
        full = {"status": 200, "A": None, "B": "absent", "C": ["x = y"]}
        sequences = [Sequence("container1", [INSPECT] * 4, [full, {"status": 404}, full | {"D": 1}, full]),
                     Sequence("container2", ["& POST /containers/$ID/wait", "collect", INSPECT], [{}, full, full | {"A": 2}])]
        with tempfile.TemporaryDirectory() as directory:
            recording.save(pathlib.Path(directory) / "file", sequences)
            self.assertEqual(recording.load(pathlib.Path(directory) / "file"), sequences)

    def test_a_seed_repeats_and_collects_every_call(self):
        for seed in range(200):
            name, steps = draw_sequence(seed)
            self.assertEqual(draw_sequence(seed), (name, steps))
            self.assertEqual(steps.count("collect"), sum(step.startswith("& ") for step in steps))


if __name__ == "__main__":
    unittest.main()
