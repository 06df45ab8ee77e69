//! The plot, as SVG. Each write is drawn at the time it began, at a height that shows its duration.

use std::fmt::Write;

use quorate::Outcome;

use crate::writes::{LENGTH, Measured, PACE};

/// The area of the points, in the units of the picture.
const LEFT: f64 = 56.0;
const RIGHT: f64 = 744.0;
const TOP: f64 = 56.0;
const BOTTOM: f64 = 250.0;

/// Colours for light and dark pages.
const STYLE: &str = "
    rect.page { fill: #ffffff } rect.pause { fill: #fff1e5 }
    text { font: 13px system-ui, sans-serif; fill: #59636e }
    text.title { font-weight: 600; font-size: 15px; fill: #1f2328 }
    text.strong { fill: #bc4c00 }
    path { fill: none; stroke-linecap: round }
    path.grid { stroke: #d1d9e0 } path.killed { stroke: #bc4c00; stroke-width: 1.5 }
    path.acknowledged { stroke: #0969da; stroke-width: 4 } path.unknown { stroke: #cf222e; stroke-width: 2 }
    tspan.acknowledged { fill: #0969da } tspan.unknown { fill: #cf222e }
    @media (prefers-color-scheme: dark) {
        rect.page { fill: #0d1117 } rect.pause { fill: #2b1d12 }
        text { fill: #9198a1 } text.title { fill: #f0f6fc } text.strong { fill: #f0883e }
        path.grid { stroke: #3d444d } path.killed { stroke: #f0883e }
        path.acknowledged { stroke: #4493f8 } path.unknown { stroke: #ff7b72 }
        tspan.acknowledged { fill: #4493f8 } tspan.unknown { fill: #ff7b72 }
    }
";

pub(crate) fn svg(measured: &Measured, latency: &str) -> String {
    let times = measured
        .writes
        .iter()
        .map(|write| write.ended - write.began);
    // The slowest time, rounded up to the next half second.
    let top = (times.fold(0.0, f64::max) * 2.0).ceil().max(1.0) / 2.0;
    let x = |time: f64| LEFT + time / LENGTH.as_secs_f64() * (RIGHT - LEFT);
    let y = |took: f64| BOTTOM - took / top * (BOTTOM - TOP);
    let mut out = Picture::default();

    let (killed, pause) = (measured.killed, measured.pause());
    out.area("pause", (x(killed), TOP), (x(killed + pause), BOTTOM));
    let step = if top > 2.0 { 1.0 } else { 0.5 };
    for took in (0..)
        .map(|n| f64::from(n) * step)
        .take_while(|took| *took <= top)
    {
        out.path("grid", &format!("M{LEFT} {:.1}H{RIGHT}", y(took)));
        out.text("", (LEFT - 8.0, y(took) + 4.0), "end", &format!("{took} s"));
    }
    for after in -10..10 {
        let time = killed + f64::from(after);
        if (0.0..=LENGTH.as_secs_f64()).contains(&time) {
            let text = if after > 0 {
                format!("+{after} s")
            } else {
                format!("{after} s")
            };
            out.text("", (x(time), BOTTOM + 18.0), "middle", &text);
        }
    }
    out.path("killed", &format!("M{:.1} {TOP}V{BOTTOM}", x(killed)));
    out.text(
        "strong",
        (x(killed) - 8.0, TOP + 14.0),
        "end",
        "the leader is killed",
    );
    let text = format!("{pause:.2} s later another one answers");
    out.text(
        "strong",
        (x(killed + pause) + 8.0, TOP + 14.0),
        "start",
        &text,
    );

    let (mut dots, mut crosses) = (String::new(), String::new());
    for write in &measured.writes {
        let (x, y) = (x(write.began), y(write.ended - write.began));
        // Writing to a string never fails.
        let _ = match write.failed {
            None => write!(dots, "M{x:.1} {y:.1}h0"),
            Some(_) => write!(crosses, "M{:.1} {:.1}l7 7m0-7l-7 7", x - 3.5, y - 3.5),
        };
    }
    out.path("acknowledged", &dots);
    out.path("unknown", &crosses);

    out.text(
        "title",
        (16.0, 28.0),
        "start",
        "How long a write takes while the leader is lost",
    );
    let text = format!(
        "The nodes run with --network-latency {latency}. One write begins every {} ms, and usually takes {:.0} ms.",
        PACE.as_millis(),
        measured.usual() * 1000.0
    );
    out.text("", (16.0, BOTTOM + 46.0), "start", &text);
    let failed = |outcome| {
        let all = measured.writes.iter();
        all.filter(|write| write.failed == Some(outcome)).count()
    };
    let text = format!(
        r#"<tspan class="acknowledged">●</tspan> {} are acknowledged, <tspan class="unknown">✕</tspan> {} may have been applied, {} are refused."#,
        measured.acknowledged().count(),
        failed(Outcome::Unknown),
        failed(Outcome::NotSent) + failed(Outcome::Rejected)
    );
    out.text("", (16.0, BOTTOM + 66.0), "start", &text);
    out.end()
}

#[derive(Default)]
struct Picture(String);

impl Picture {
    fn path(&mut self, class: &str, path: &str) {
        let _ = writeln!(self.0, r#"  <path class="{class}" d="{path}"/>"#);
    }

    fn area(&mut self, class: &str, (left, top): (f64, f64), (right, bottom): (f64, f64)) {
        let (width, height) = (right - left, bottom - top);
        let _ = writeln!(
            self.0,
            r#"  <rect class="{class}" x="{left:.1}" y="{top:.1}" width="{width:.1}" height="{height:.1}"/>"#
        );
    }

    fn text(&mut self, class: &str, (x, y): (f64, f64), anchor: &str, text: &str) {
        let _ = writeln!(
            self.0,
            r#"  <text class="{class}" x="{x:.1}" y="{y:.1}" text-anchor="{anchor}">{text}</text>"#
        );
    }

    fn end(self) -> String {
        let body = self.0;
        format!(
            r#"<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 760 332" width="760" height="332" role="img">
  <title>How long a write takes while the leader is lost</title>
  <style>{STYLE}  </style>
  <rect class="page" width="760" height="332" rx="6"/>
{body}</svg>
"#
        )
    }
}
