"""The frame of the manual's bar charts."""


def picture(title: str, parts: list[str], height: int) -> str:
    """Return an SVG file with these elements, for light and dark pages. The classes bar0 to bar3 are the colours of bars."""
    body = "\n  ".join(parts)
    return f"""<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 760 {height}" width="760" height="{height}" role="img">
  <title>{title}</title>
  <style>
    .page {{ fill: #ffffff }} .bar0 {{ fill: #818b98 }} .bar1, .bar2 {{ fill: #0969da }} .bar3 {{ fill: #54aeff }}
    text {{ font: 13px system-ui, sans-serif; fill: #59636e }} .strong {{ fill: #1f2328 }}
    @media (prefers-color-scheme: dark) {{ .page {{ fill: #0d1117 }} text {{ fill: #9198a1 }} .strong {{ fill: #f0f6fc }} }}
  </style>
  <rect class="page" width="760" height="{height}" rx="6"/>
  <text class="strong" x="16" y="26" style="font-weight: 600; font-size: 15px">{title}</text>
  {body}
</svg>
"""
