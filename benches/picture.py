"""Draws rates as bars, in SVG."""

from html import escape

COLOURS = ["#d9480f", "#1864ab", "#2b8a3e", "#862e9c", "#868e96", "#e67700"]
COLUMNS, PANEL_WIDTH, LABEL_WIDTH, BAR_WIDTH, ROW = 2, 400, 90, 240, 17


def draw(stores: list[str], panels: dict[str, dict[str, float]]) -> str:
    """Returns a panel for each workload, with a bar for each store that ran it. Each panel has its own scale."""
    panel_height = ROW * (len(stores) + 2)
    width, height = COLUMNS * PANEL_WIDTH, -(-len(panels) // COLUMNS) * panel_height + ROW
    lines = [
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {width} {height}" font-family="sans-serif" font-size="12">',
        f'<rect width="{width}" height="{height}" fill="white"/>',
    ]
    for number, (title, rates) in enumerate(panels.items()):
        left, top = number % COLUMNS * PANEL_WIDTH + 10, number // COLUMNS * panel_height + ROW + 5
        lines.append(f'<text x="{left}" y="{top}" font-weight="bold">{escape(title)}</text>')
        for row, (store, rate) in enumerate(rates.items(), 1):
            x, y = left + LABEL_WIDTH, top + row * ROW
            length = round(BAR_WIDTH * rate / (max(rates.values()) or 1))
            colour = COLOURS[stores.index(store) % len(COLOURS)]
            lines.append(
                f'<text x="{left}" y="{y}">{escape(store)}</text>'
                f'<rect x="{x}" y="{y - 11}" width="{length}" height="13" fill="{colour}"/>'
                f'<text x="{x + length + 5}" y="{y}">{rate:,.0f}</text>'
            )
    return "\n".join([*lines, "</svg>\n"])
