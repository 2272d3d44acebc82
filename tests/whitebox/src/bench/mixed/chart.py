"""The chart of deploy/docs/scheduling.md."""

import math

WIDTH, HEIGHT, LEFT, RIGHT, TOP, BOTTOM = 640, 320, 56, 624, 56, 276
# A color and a mark for each side. People who confuse red and green can tell the colors apart.
STYLES = [("#0072b2", "m-3.5 0a3.5 3.5 0 1 0 7 0a3.5 3.5 0 1 0-7 0"), ("#d55e00", "m-3-3h6v6h-6z"), ("#888888", "m0-4l4 7h-8z")]


def latencies_as_svg(points_by_side):
    """Each point is the time at which a query was sent, and its latency, in seconds. The latency's axis is logarithmic."""
    times, latencies = zip(*(point for points in points_by_side.values() for point in points))
    end = 5 * (int(max(times)) // 5 + 1)
    low, high = math.floor(math.log10(min(latencies))), math.floor(math.log10(max(latencies))) + 1

    def x_of(seconds):
        return round(LEFT + (RIGHT - LEFT) * seconds / end)

    def y_of(seconds):
        return round(BOTTOM - (BOTTOM - TOP) * (math.log10(seconds) - low) / (high - low))

    # Its own background makes it readable on light and dark pages.
    lines = [
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {HEIGHT}" font-family="sans-serif" font-size="13" fill="#222">',
        f'<rect width="{WIDTH}" height="{HEIGHT}" rx="6" fill="white"/>',
        f'<text x="{LEFT}" y="20" font-weight="bold">Latency of each dashboard query on a busy server</text>',
        f'<text x="{(LEFT + RIGHT) // 2}" y="{HEIGHT - 8}" text-anchor="middle">seconds after the start of the pipelines</text>',
    ]
    for seconds in (10**power for power in range(low, high + 1)):
        lines.append(f'<path d="M{LEFT} {y_of(seconds)}H{RIGHT}" stroke="#ddd"/>')
        lines.append(f'<text x="{LEFT - 6}" y="{y_of(seconds) + 4}" text-anchor="end">{seconds:g} s</text>')
    for seconds in range(0, end + 1, 5 * math.ceil(end / 50)):
        lines.append(f'<text x="{x_of(seconds)}" y="{BOTTOM + 18}" text-anchor="middle">{seconds}</text>')
    for number, ((side, points), (color, mark)) in enumerate(zip(points_by_side.items(), STYLES)):
        legend = LEFT + 4 + 130 * number
        marks = "".join(f"M{x} {y}{mark}" for x, y in [(legend, 38), *((x_of(sent), y_of(latency)) for sent, latency in points)])
        lines += [f'<path d="{marks}" fill="{color}"/>', f'<text x="{legend + 10}" y="42">{side}</text>']
    return "\n".join([*lines, "</svg>\n"])
