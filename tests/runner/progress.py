"""What the tiers full and long remember about a tree, that is, about one content of all files."""
import json
import shutil
import tempfile

import changes
from report import Result


def load(path):
    return json.loads(path.read_text(encoding="utf-8")) if path.exists() else {}


def store(path, value):
    new = path.with_suffix(".new")
    new.write_text(json.dumps(value), encoding="utf-8")
    new.replace(path)


class Progress:
    """The jobs of a tier that have passed, and the failures of both tiers. Failures are kept for every tree, because a
    change may be reverted. Outside a clone the tree is unknown, and nothing is remembered."""

    def __init__(self, folder, tier):
        self.tree = changes.tree_id()
        self.passed_path = folder / f"passed-{tier}.json"
        self.failures_path = folder / f"failures/{self.tree}/failures.json"
        self.passed = load(self.passed_path).get(self.tree, {})  # the number of tests of each job
        self.failures = load(self.failures_path)  # for each job, the saved log of each failure

    def set_passed(self, name, n_tests):
        """None withdraws an earlier success."""
        self.passed = {job: n for job, n in {**self.passed, name: n_tests}.items() if n is not None}
        store(self.passed_path, {self.tree: self.passed})

    def keep_failures(self, name, lines, log=None):
        lines = [line for line in lines if line not in self.failures.get(name, {})]
        if not lines or not self.tree:
            return
        folder, copy = self.failures_path.parent, ""
        folder.mkdir(parents=True, exist_ok=True)
        if log:  # the next run overwrites it
            with tempfile.NamedTemporaryFile(dir=folder, prefix=f"{log.stem}-", suffix=".log", delete=False) as file:
                copy = shutil.copyfile(log, file.name)
        self.failures.setdefault(name, {}).update(dict.fromkeys(lines, copy))
        store(self.failures_path, self.failures)

    def forget_failures(self):
        print(f"discarding the earlier failures of {len(self.failures)} suites")
        if self.failures:
            shutil.rmtree(self.failures_path.parent)
        self.failures = {}

    def earlier_failures(self, results):
        """Returns results for the failures that `results` does not repeat."""
        repeated = {(name, line) for name, result in results for line in result.failures}
        return [(f"{name}, in an earlier run" + f" ({log})" * bool(log), Result(failures=[line]))
                for name, logs in self.failures.items() for line, log in logs.items() if (name, line) not in repeated]
