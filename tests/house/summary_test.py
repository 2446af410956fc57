#!/usr/bin/env python3
"""tools/test_summary.py: its last line and its exit status are what people and machines go by."""

import contextlib
import importlib.util
import io
import json
import os
import sys
import tempfile
import unittest

SUMMARY = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "tools", "test_summary.py")
sys.dont_write_bytecode = True
spec = importlib.util.spec_from_file_location("test_summary", SUMMARY)
test_summary = importlib.util.module_from_spec(spec)
spec.loader.exec_module(test_summary)


def summary_of(*tests, options=()):
    with tempfile.NamedTemporaryFile("w", suffix=".json") as file:
        for name, result, stdout in tests:
            file.write(json.dumps({"name": name, "result": result, "stdout": stdout}) + "\n")
        file.flush()
        return summary_of_file(*options, file.name)


def summary_of_file(*arguments):
    out = io.StringIO()
    with contextlib.redirect_stdout(out), contextlib.redirect_stderr(io.StringIO()):
        status = test_summary.main(*arguments)
    return status, out.getvalue().splitlines()


class Summary(unittest.TestCase):
    def test_all_passed_and_cases_are_counted(self):
        status, lines = summary_of(("a", "OK", "All tests passed (15 assertions in 3 test cases)\n"),
                                   ("b", "OK", "Ran 9 tests in 0.1s\n\nOK\n"), ("c", "OK", "no cases\n"))
        self.assertEqual(status, 0)
        self.assertEqual(lines[-2:], ["3 tests ran, 13 test cases in them", "3 passed, 0 failed, 0 skipped"])

    def test_whatever_is_no_pass_fails(self):
        for result in ("FAIL", "TIMEOUT", "ERROR", "INTERRUPT", "UNEXPECTEDPASS"):
            status, lines = summary_of(("a", "OK", ""), ("b", result, "test cases: 4 | 3 passed | 1 failed\n"))
            self.assertEqual(status, 1)
            self.assertIn("failed: b ({})".format(result.lower()), lines)
            self.assertEqual(lines[-2:], ["2 tests ran, 5 test cases in them", "1 passed, 1 failed, 0 skipped"])

    def test_the_end_of_a_failed_tests_output_is_shown(self):
        output = "".join("line {}\n\n".format(number) for number in range(100)) + "x" * 1000
        _, lines = summary_of(("a", "OK", "all is well"), ("b", "FAIL", output))
        self.assertEqual(lines[1:3], ["output of b:", "  | line 76"])
        self.assertEqual(lines[-5:-2], ["  | line 99", "  | " + "x" * 240, "failed: b (fail)"])

    def test_skipped_tests_are_named_and_do_not_fail(self):
        status, lines = summary_of(("a", "OK", ""), ("b", "SKIP", ""))
        self.assertEqual(status, 0)
        self.assertIn("1 case skipped: the test gave no reason (b)", lines)
        self.assertEqual(lines[-1], "1 passed, 0 failed, 1 skipped")

    def test_skipped_cases_are_counted_with_their_reasons(self):
        python = ("test_a (A.test_a) ... skipped 'no PHP'\nsetUpClass (B) ... skipped 'no PHP'\n"
                  "test_c (C.test_c) ... \n  test_c (C.test_c) [x] ... skipped 'no PHP'\n"
                  "Ran 2 tests in 1s\n\nOK (skipped=3)\n")
        catch = "warning:\n  skipped: needs root\nAll tests passed (5 assertions in 3 test cases)\n"
        self.assertEqual(summary_of(("a", "OK", python), ("b", "OK", catch)),
                         (0, ["", "1 case skipped: needs root (b)", "3 cases skipped: no PHP (a)",
                              "2 tests ran, 3 test cases in them", "2 passed, 0 failed, 4 skipped"]))

    def test_a_test_that_skips_all_its_cases_has_not_passed(self):
        _, lines = summary_of(("a", "OK", "ss\nRan 2 tests in 1s\n\nOK (skipped=2)\n"))
        self.assertEqual(lines[-1], "0 passed, 0 failed, 2 skipped")

    def test_a_complete_run_fails_for_a_missing_package_only(self):
        for reason, expected in (("runs in the suite long", 0), ("php is not installed", 1)):
            status, _ = summary_of(("a", "OK", ""), ("b", "SKIP", "skipped: " + reason), options=["--complete"])
            self.assertEqual(status, expected)

    def test_figures_and_laws_are_shown_before_the_tally(self):
        status, lines = summary_of(("sim", "OK", "x\nfigures: 2 days in 9 s\n"), ("b", "OK", "no figures: 3\n"),
                                   ("laws", "OK", "- one\nOK, passed 100 tests\n\nOK, passed 7 tests\n"))
        self.assertEqual(status, 0)
        self.assertEqual(lines[1:3], ["sim: 2 days in 9 s", "laws: 2 laws held in 107 random cases"])

    def test_nothing_ran_fails(self):
        self.assertEqual(summary_of()[0], 1)
        self.assertEqual(summary_of(("a", "SKIP", ""))[0], 1)
        status, lines = summary_of_file("no-such-log.json")
        self.assertEqual((status, lines[-1]), (1, "0 passed, 0 failed, 0 skipped"))


if __name__ == "__main__":
    unittest.main()
