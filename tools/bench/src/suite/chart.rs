//! Draws results as SVG images: lines for per-second series, and bars for single figures.
//!
//! The background is transparent and all colors are mid-tones, so one image suits light and dark themes.

use std::fmt::Write as _;

use super::results::{Record, Results, Side};
use super::table::{digits, grouped, title};

const WIDTH: f64 = 720.0;
/// The left and right edges of a plot.
const LEFT: f64 = 60.0;
const RIGHT: f64 = 700.0;
const LEGEND_HEIGHT: f64 = 24.0;
const TITLE_HEIGHT: f64 = 26.0;
const PLOT_HEIGHT: f64 = 120.0;
/// The height of a title, a plot and its time labels.
const PANEL_HEIGHT: f64 = 170.0;
const PAIR_HEIGHT: f64 = 44.0;
const BAR_LEFT: f64 = 230.0;
const BAR_MAX: f64 = 400.0;
const GRAY: &str = "#7a828c";
/// Blue and orange, which color-blind readers can also tell apart.
const COLORS: [&str; 2] = ["#2f81f7", "#d9730d"];

/// One plot of a chart.
#[derive(Debug)]
pub(crate) struct Panel<'a> {
    /// Names the quantity and its unit.
    pub(crate) title: &'a str,
    /// Selects a logarithmic vertical axis.
    pub(crate) is_logarithmic: bool,
    /// One value per second for each of the two servers. A zero means no sample and leaves a gap.
    pub(crate) lines: [&'a [f64]; 2],
}

impl Panel<'_> {
    /// Returns at least two ascending grid values that enclose all samples.
    fn ticks(&self) -> Vec<f64> {
        let samples = || self.lines.iter().flat_map(|line| line.iter().copied()).filter(|value| *value > 0.0);
        let (low, high) = (samples().reduce(f64::min).unwrap_or(1.0), samples().reduce(f64::max).unwrap_or(1.0));
        if self.is_logarithmic {
            let first = low.log10().floor() as i32;
            return (first..=(high.log10().ceil() as i32).max(first + 1)).map(|power| 10f64.powi(power)).collect();
        }
        let step = round_step(high / 4.0);
        (0..=(high / step).ceil() as u32).map(|n| f64::from(n) * step).collect()
    }

    fn draw(&self, svg: &mut String, top: f64, seconds: f64, marks: &[f64]) {
        let ticks = self.ticks();
        let scale = |value: f64| if self.is_logarithmic { value.log10() } else { value };
        let (low, high) = (scale(ticks[0]), scale(ticks[ticks.len() - 1]));
        let bottom = top + TITLE_HEIGHT + PLOT_HEIGHT;
        let x = |second: f64| LEFT + (RIGHT - LEFT) * second / seconds;
        let y = |value: f64| bottom - PLOT_HEIGHT * (scale(value) - low) / (high - low);
        text(svg, LEFT, top + 16.0, "start", self.title);
        for tick in &ticks {
            rule(svg, &format!("M{LEFT} {:.1}H{RIGHT}", y(*tick)), r#"opacity=".3""#);
            let label = if *tick < 1.0 { (*tick as f32).to_string() } else { grouped(*tick) };
            text(svg, LEFT - 6.0, y(*tick) + 4.0, "end", &label);
        }
        for second in (0..=seconds as usize).step_by(round_step(seconds / 6.0) as usize) {
            text(svg, x(second as f64), bottom + 16.0, "middle", &format!("{second} s"));
        }
        for mark in marks {
            rule(svg, &format!("M{:.1} {bottom}v-{PLOT_HEIGHT}", x(*mark)), r#"stroke-dasharray="3""#);
        }
        for (line, color) in self.lines.iter().zip(COLORS) {
            let mut path = String::new();
            for (n, value) in line.iter().enumerate().filter(|(_, value)| **value > 0.0) {
                let (command, dot) = if n > 0 && line[n - 1] > 0.0 { ('L', "") } else { ('M', "h0") };
                let _ = write!(path, "{command}{:.1} {:.1}{dot}", x(n as f64 + 0.5), y(*value));
            }
            curve(svg, &path, color);
        }
    }
}

/// The first runs of a part on the server under test, and on etcd or else the previous binary.
#[derive(Debug)]
pub(crate) struct Comparison<'a>([Option<&'a Record>; 2]);

impl<'a> Comparison<'a> {
    pub(crate) fn new(results: &'a Results, part: &str) -> Comparison<'a> {
        let [current, peer, previous] = Side::ALL.map(|side| results.runs(part, side).first().copied());
        Comparison([current, peer.or(previous)])
    }

    /// Returns both servers' series of this name. A missing series is empty.
    pub(crate) fn lines(&self, name: &str) -> [&'a [f64]; 2] {
        self.0.map(|record| record.and_then(|record| record.figures.series.get(name)).map_or(&[][..], Vec::as_slice))
    }

    /// Draws the panels, with dashed lines at the times in the series `marks`.
    pub(crate) fn draw(&self, panels: &[Panel<'_>], mark_name: &str, marks: &str) -> String {
        let other = self.0[1].map(title).unwrap_or_default();
        draw(["Cetera", other.as_str()], panels, mark_name, self.lines(marks)[0])
    }
}

/// Draws the panels one above the other. `names` label the two lines, and `mark_name` the dashed lines at `marks`.
fn draw(names: [&str; 2], panels: &[Panel<'_>], mark_name: &str, marks: &[f64]) -> String {
    let seconds = panels.iter().flat_map(|panel| panel.lines).map(<[f64]>::len).fold(1, usize::max) as f64;
    let mut svg = begin(PANEL_HEIGHT * panels.len() as f64, &[names[0], names[1], mark_name]);
    for (n, panel) in panels.iter().enumerate() {
        panel.draw(&mut svg, LEGEND_HEIGHT + PANEL_HEIGHT * n as f64, seconds, marks);
    }
    svg + "</svg>\n"
}

/// One figure of both servers.
#[derive(Debug)]
pub(crate) struct Pair<'a> {
    pub(crate) title: &'a str,
    pub(crate) unit: &'a str,
    pub(crate) values: [f64; 2],
}

/// Draws each pair as two labeled bars. They start at zero, and each pair has its own scale.
pub(crate) fn bars(names: [&str; 2], pairs: &[Pair<'_>]) -> String {
    let mut svg = begin(PAIR_HEIGHT * pairs.len() as f64, &names);
    for (n, pair) in pairs.iter().enumerate() {
        let middle = LEGEND_HEIGHT + PAIR_HEIGHT * (n as f64 + 0.5);
        text(&mut svg, LEFT, middle + 4.0, "start", pair.title);
        for ((value, color), y) in pair.values.into_iter().zip(COLORS).zip([middle - 8.0, middle + 8.0]) {
            let length = BAR_MAX * value / pair.values[0].max(pair.values[1]);
            let _ = writeln!(svg, r#"<path d="M{BAR_LEFT} {y}h{length:.1}" stroke="{color}" stroke-width="14"/>"#);
            text(&mut svg, BAR_LEFT + length + 6.0, y + 4.0, "start", &format!("{} {}", digits(value), pair.unit));
        }
    }
    svg + "</svg>\n"
}

/// Starts an image with a legend, and `height` below it. A third name labels the dashed lines.
fn begin(height: f64, names: &[&str]) -> String {
    let height = LEGEND_HEIGHT + height;
    let mut svg = format!(r#"<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}" "#);
    let _ = writeln!(svg, r#"viewBox="0 0 {WIDTH} {height}" font-family="sans-serif" font-size="12" fill="{GRAY}">"#);
    for (n, name) in names.iter().enumerate() {
        let left = LEFT + 170.0 * n as f64;
        match COLORS.get(n) {
            Some(color) => curve(&mut svg, &format!("M{left} 12h20"), color),
            None => rule(&mut svg, &format!("M{left} 12h20"), r#"stroke-dasharray="3""#),
        }
        text(&mut svg, left + 26.0, 16.0, "start", name);
    }
    svg
}

/// Rounds up to 1, 2 or 5 times a power of ten, and to at least 1.
fn round_step(least: f64) -> f64 {
    let power = 10f64.powf(least.max(1.0).log10().floor());
    [1.0, 2.0, 5.0].into_iter().map(|factor| factor * power).find(|step| *step >= least).unwrap_or(10.0 * power)
}

fn text(svg: &mut String, x: f64, y: f64, anchor: &str, content: &str) {
    let _ = writeln!(svg, r#"<text x="{x:.1}" y="{y:.1}" text-anchor="{anchor}">{content}</text>"#);
}

fn rule(svg: &mut String, path: &str, style: &str) {
    let _ = writeln!(svg, r#"<path d="{path}" fill="none" stroke="{GRAY}" {style}/>"#);
}

fn curve(svg: &mut String, path: &str, color: &str) {
    let style = r#"fill="none" stroke-width="1.6" stroke-linecap="round" stroke-linejoin="round""#;
    let _ = writeln!(svg, r#"<path d="{path}" stroke="{color}" {style}/>"#);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn axes_enclose_the_samples_and_ignore_gaps() {
        let panel = |is_logarithmic, line| Panel { title: "", is_logarithmic, lines: [line, &[]] };
        assert_eq!(panel(true, &[0.4, 0.0, 70.0]).ticks(), [0.1, 1.0, 10.0, 100.0]);
        assert_eq!(panel(false, &[130.0, 1_210.0]).ticks(), [0.0, 500.0, 1_000.0, 1_500.0]);
        let svg = draw(["a", "b"], &[panel(true, &[]), panel(false, &[]), panel(true, &[0.0, 1.0])], "c", &[]);
        assert!(!svg.contains("NaN") && !svg.contains("inf"), "{svg}");
    }
}
