"""The commands of the client programs of the group tests."""

from pathlib import Path

from tests.harness import run
from tests.harness.paths import PYTHON
from tests.harness.programs import go_program, java_program

HERE = Path(__file__).resolve().parent


def java(name: str) -> list[str]:
    return java_program(HERE / f"java/{name}.java", heap="192m")


def franz(name: str) -> list[str]:
    return go_program(HERE / "franz" / name)


def download_go_modules() -> None:
    """Lets `franz` build its programs without a network."""
    run("go", "mod", "download", "-C", HERE / "franz")


def python(name: str) -> list[str]:
    return [str(PYTHON), f"{HERE}/{name}.py"]
