"""Compares measured costs with the expected figures in a file."""
import pathlib
import sys


def compare(figures, path, unit, tolerance):
    """Returns 1 if a figure differs by more than the tolerance, else 0. With --update it replaces the file first.

    figures: {name: number}. The file has a line for each: the number, then the name.
    """
    path = pathlib.Path(path)
    if "--update" in sys.argv:
        path.write_text("".join(f"{number:9.1f}  {name}\n" for name, number in sorted(figures.items())))
    expected = {}
    for line in path.read_text().splitlines():
        number, name = line.split(maxsplit=1)
        expected[name] = float(number)
    wrong = 0
    for name in sorted(expected.keys() | figures.keys()):
        now, before = figures.get(name), expected.get(name)
        missing = now is None or before is None
        differs = missing or abs(now - before) > tolerance * before
        wrong += differs
        change = "not measured" if now is None else "not expected" if before is None else f"{now / before - 1:+8.2%}"
        print(f"{'WRONG' if differs else 'ok':5}  {name:26} {now or 0:9.1f} {unit}, expected {before or 0:9.1f}  "
              f"{change}")
    if wrong:
        print(f"{wrong} figures differ by more than {tolerance:.0%}. If this is intended, run with --update, and say "
              "why in the commit.")
    return 1 if wrong else 0
