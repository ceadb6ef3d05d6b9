"""Builds a self-contained HTML report in the style of `tidemill bench --page`."""

import os
import pathlib
import platform
import re
import shlex
import subprocess
import sys
import time
from collections.abc import Iterable, Mapping, Sequence
from html import escape

STYLE = pathlib.Path(__file__).with_name("src") / "report" / "page.css"
Points = Sequence[tuple[float, float]]


def text(value: object) -> str:
    if isinstance(value, float):
        return f"{value:,.0f}" if abs(value) >= 100 else f"{value:.3g}"
    return "-" if value is None else escape(str(value))


def tag(name: str, content: object) -> str:
    return f"<{name}>{text(content)}</{name}>"


def table(headings: Sequence[str], rows: Iterable[Sequence[object]]) -> str:
    head = "".join(tag("th", heading) for heading in headings)
    body = "".join(f"<tr>{tag('th', row[0])}{''.join(tag('td', cell) for cell in row[1:])}</tr>" for row in rows)
    return f'<div class="wide"><table><thead><tr>{head}</tr></thead><tbody>{body}</tbody></table></div>'


def chart(lines: Mapping[str, Points], x_label: str, marks: Sequence[float] = ()) -> str:
    """A line chart whose axes start at zero. `marks` are the positions of vertical lines."""
    x_max, y_max = (max((point[axis] for line in lines.values() for point in line), default=0) or 1 for axis in (0, 1))
    left, bottom, width, height = 70, 190, 880, 175
    parts = [f'<text class="mid dim" x="{left + width / 2}" y="{bottom + 35}">{escape(x_label)}</text>']
    for step in range(5):
        x, y = left + width * step / 4, bottom - height * step / 4
        parts += [
            f'<path class="grid" d="M{left} {y}h{width}"/>',
            f'<text class="end dim" x="{left - 8}" y="{y + 4}">{text(y_max * step / 4)}</text>',
            f'<text class="mid dim" x="{x}" y="{bottom + 18}">{text(x_max * step / 4)}</text>',
        ]
    parts += [f'<path class="mark" d="M{left + width * mark / x_max:.1f} {bottom}v-{height}"/>' for mark in marks]
    legend = ""
    for color, (name, line) in enumerate(lines.items()):
        points = " ".join(f"{left + width * x / x_max:.1f},{bottom - height * y / y_max:.1f}" for x, y in line)
        parts.append(f'<polyline class="line s{color}" points="{points}"/>')
        legend += f'<span><i style="background:var(--c{color})"></i>{escape(name)}</span>'
    return f'<p class="legend">{legend}</p><svg viewBox="0 0 1000 230" role="img">{"".join(parts)}</svg>'


def environment(binary: pathlib.Path, directory: pathlib.Path) -> dict[str, str]:
    """Describes the program, the machine, and the disk that holds `directory`."""

    def read(path: pathlib.Path) -> str:
        return path.read_text().strip() if path.exists() else "unknown"

    cpu = re.search(r"model name\s*: (.*)", read(pathlib.Path("/proc/cpuinfo")))
    device = directory.stat().st_dev
    disk = pathlib.Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}").resolve()
    disk = disk.parent if (disk / "partition").exists() else disk
    properties = [disk / name for name in ("device/model", "queue/write_cache", "queue/fua")]
    return {
        "Command": shlex.join(sys.argv),
        "Version": subprocess.check_output([binary, "--version"], text=True).strip(),
        "Start": time.strftime("%Y-%m-%d %H:%M UTC", time.gmtime()),
        "Machine": f"{os.cpu_count()} CPUs, {cpu[1] if cpu else platform.machine()}, Linux {platform.release()}",
        "CPU governor": read(pathlib.Path("/sys/devices/system/cpu/cpu0/cpufreq/scaling_governor")),
        "Disk": ", ".join([disk.name, *(f"{path.name}: {read(path)}" for path in properties)]),
        "Load average at the start": f"{os.getloadavg()[0]:.2f}",
    }


def write(path: pathlib.Path, title: str, parts: Iterable[str], footer: Mapping[str, str]) -> None:
    facts = "".join(tag("p", f"{name}: {value}") for name, value in footer.items())
    path.write_text(
        f'<!doctype html><html lang="en"><meta charset="utf-8">{tag("title", title)}<style>{STYLE.read_text()}</style>'
        f'<main>{tag("h1", title)}{"".join(parts)}<footer>{facts}</footer></main></html>\n',
        encoding="utf-8",
    )
