"""Compares measured costs with the expected figures in a file, and with a fixed baseline."""
import pathlib
import statistics
import sys

BASELINE = "0.14.0"


def read(path):
    """Returns {name: number}. The file has a line for each figure: the number, then the name."""
    lines = (line.split(maxsplit=1) for line in path.read_text().splitlines())
    return {name: float(number) for number, name in lines}


def print_drift(figures, baseline):
    """Prints the geometric mean of the drift from the baseline, and the figure that has risen most."""
    ratios = {name: figures[name] / baseline[name] for name in sorted(figures.keys() & baseline.keys())}
    if ratios:
        worst = max(ratios, key=ratios.get)
        print(f"Drift since {BASELINE}: {statistics.geometric_mean(ratios.values()) - 1:+.1%} on average, and at most "
              f"{ratios[worst] - 1:+.1%} ({worst}).")


def compare(figures, path, unit, tolerance):
    """Returns 1 if a figure differs by more than the tolerance, else 0. With --update it replaces the file first.

    figures: {name: number}. Also shows the drift from the figures of release BASELINE, which are in a file next to
    `path`. That file is never updated, so that many small accepted rises add up in plain sight.
    """
    path = pathlib.Path(path)
    if "--update" in sys.argv:
        path.write_text("".join(f"{number:9.1f}  {name}\n" for name, number in sorted(figures.items())))
    expected = read(path)
    baseline = read(path.with_name(f"baseline_{BASELINE}.txt"))
    wrong = 0
    for name in sorted(expected.keys() | figures.keys()):
        now, before = figures.get(name), expected.get(name)
        missing = now is None or before is None
        differs = missing or abs(now - before) > tolerance * before
        wrong += differs
        change = "not measured" if now is None else "not expected" if before is None else f"{now / before - 1:+8.2%}"
        drift = f"; {now / baseline[name] - 1:+7.1%} since {BASELINE}" if now is not None and name in baseline else ""
        print(f"{'WRONG' if differs else 'ok':5}  {name:26} {now or 0:9.1f} {unit}, expected {before or 0:9.1f}  "
              f"{change}{drift}")
    print_drift(figures, baseline)
    if wrong:
        print(f"{wrong} figures differ by more than {tolerance:.0%}. If this is intended, run with --update, and say "
              "why in the commit.")
    return 1 if wrong else 0
