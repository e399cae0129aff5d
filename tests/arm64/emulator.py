"""The results of `tests/arm64/run build`, and the command that runs them."""
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
BUILD, ROOT = TOP / "build-arm64", TOP / "build-arm64-root/root"
QEMU = ["qemu-aarch64", "-L", str(ROOT)]
