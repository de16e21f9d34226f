"""Draws overview.svg, the chart in the README, from overview.csv. See overview.md for how the data was measured."""

import csv
import pathlib

ENGINES = {"kvilt-lsm": "kvilt", "rocksdb": "RocksDB", "leveldb": "LevelDB", "lmdb": "LMDB", "sqlite": "SQLite"}
WORKLOADS = {"fillrandom": "Random writes", "readrandom": "Random reads", "readseq": "Full scan (entries)",
             "seekrandom": "Seek and read 50 entries", "fillsync": "Synced writes", "reopen": "Open and first read"}
PANEL_WIDTH, PANEL_HEIGHT, BAR_LEFT, BAR_WIDTH = 280, 140, 64, 150


def label(rate):
    for scale, suffix in ((1e6, "M"), (1e3, "k"), (1, "")):
        if rate >= scale:
            return f"{rate / scale:.{1 if rate < 100 * scale and suffix else 0}f}{suffix}"


def panel(title, rows):
    """Yields the elements of one panel: a bar for each engine's median, and a line from its worst to its best round."""
    scale = BAR_WIDTH / max(float(row["ops_per_second_max"]) for row in rows)
    yield f'<text font-weight="bold" font-size="13">{title}</text>'
    for n, row in enumerate(rows):
        median, low, high = (float(row["ops_per_second" + suffix]) for suffix in ("", "_min", "_max"))
        y = 10 + 20 * n
        color = "#1f9688" if row["ours"] == "1" else "#b4bfc6"
        yield f'<text y="{y + 12}">{ENGINES[row["engine"]]}</text>'
        yield f'<rect x="{BAR_LEFT}" y="{y}" width="{max(median * scale, 1):.1f}" height="15" fill="{color}"/>'
        yield f'<path d="M{BAR_LEFT + low * scale:.1f} {y + 7.5}H{BAR_LEFT + high * scale:.1f}" stroke="#17394a"/>'
        yield f'<text x="{BAR_LEFT + high * scale + 5:.1f}" y="{y + 12}">{label(median)}</text>'


here = pathlib.Path(__file__).parent
lines = [line for line in (here / "overview.csv").read_text().splitlines() if not line.startswith("#")]
results = {(row["workload"], row["engine"]): row for row in csv.DictReader(lines)}
width, height = 3 * PANEL_WIDTH + 16, 2 * PANEL_HEIGHT + 30
svg = [f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" viewBox="0 0 {width} {height}"',
       ' font-family="system-ui, Helvetica, Arial, sans-serif" font-size="12" fill="#1c2a32">',
       '<rect width="100%" height="100%" rx="6" fill="#fff"/>']
for n, (workload, title) in enumerate(WORKLOADS.items()):
    svg.append(f'<g transform="translate({16 + n % 3 * PANEL_WIDTH} {26 + n // 3 * PANEL_HEIGHT})">')
    svg += [*panel(title, [results[workload, engine] for engine in ENGINES]), "</g>"]
svg.append(f'<text x="16" y="{height - 10}" fill="#5a6a73">Operations per second on one client thread; higher is '
           "better. Bars show the median round, and lines span all rounds.</text></svg>")
(here / "overview.svg").write_text("\n".join(svg) + "\n")
