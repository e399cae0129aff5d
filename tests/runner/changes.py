"""What has changed since the commit in .ci/last-full, the last one that has passed `./tests/run full`."""
import os
import subprocess
import tempfile
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
LAST_FULL = ".ci/last-full"


def git(*words, **env):
    """The lines of the output, or None after a failure."""
    try:
        run = subprocess.run(["git", "-c", "core.quotePath=false", *words], cwd=TOP, capture_output=True, text=True,
                             env={**os.environ, **env})
    except FileNotFoundError:
        return None
    return None if run.returncode else run.stdout.splitlines()


def changed_paths():
    """The latest change comes first. Returns None if the history lacks that commit."""
    path = TOP / LAST_FULL
    commit = path.read_text(encoding="ascii").strip() if path.exists() else ""
    if not commit or git("merge-base", "--is-ancestor", commit, "HEAD") is None:
        return None
    paths = [*git("ls-files", "--others", "--exclude-standard"), *git("diff", "--name-only", "HEAD"),
             *git("log", "-m", "--format=", "--name-only", f"{commit}..HEAD")]
    return [path for path in dict.fromkeys(paths) if path]


def tree_id(with_uncommitted=True):
    """Identifies the content of all files but LAST_FULL. Returns None outside a clone."""
    with tempfile.TemporaryDirectory() as folder:
        index = {"GIT_INDEX_FILE": f"{folder}/index"}
        steps = [["read-tree", "HEAD"], *[["add", "--all"]] * with_uncommitted,
                 ["rm", "--cached", "--force", "--ignore-unmatch", LAST_FULL], ["write-tree"]]
        outputs = [git(*step, **index) for step in steps]
    return None if None in outputs else outputs[-1][0]


def record_full():
    """Writes LAST_FULL and returns True, unless something is not committed."""
    if tree_id() is None or tree_id() != tree_id(with_uncommitted=False):
        return False
    (TOP / LAST_FULL).write_text(git("rev-parse", "HEAD")[0] + "\n", encoding="ascii")
    return True
