//! Lines and words in SVG, on an axis of time.

use std::fmt::Write as _;

/// An axis of time, in seconds, between two places of a drawing.
pub struct Axis {
    pub from: f64,
    pub to: f64,
    pub left: f64,
    pub right: f64,
}

impl Axis {
    /// Returns the x coordinate of a time, clamped to the axis.
    pub fn place(&self, time: f64) -> f64 {
        let whole = (self.to - self.from).max(f64::MIN_POSITIVE);
        let part = ((time - self.from) / whole).clamp(0.0, 1.0);
        self.left + part * (self.right - self.left)
    }

    /// Returns the x coordinate and the width of a time span, widened if needed to be visible.
    pub fn span(&self, from: f64, to: f64) -> (f64, f64) {
        let x = self.place(from);
        (x, (self.place(to) - x).max(1.5))
    }

    /// Draws the labels of the time axis.
    pub fn ticks(&self, y: f64) -> String {
        let step = round((self.to - self.from) / 10.0);
        let first = (self.from / step).ceil() as i64;
        let mut drawn = String::new();
        for time in (first..).map(|number| number as f64 * step).take_while(|time| *time <= self.to)
        {
            let x = self.place(time);
            let _ = write!(
                drawn,
                "<line x1=\"{x:.1}\" x2=\"{x:.1}\" y1=\"{y}\" y2=\"{}\" stroke=\"#94a3b8\"/>",
                y + 4.0
            );
            let digits = (-step.log10().floor()).clamp(0.0, 9.0) as usize;
            drawn += &text(x + 2.0, y + 14.0, "", &format!("{time:.digits$} s"));
        }
        drawn
    }

    /// Plots values over time, scaled from 0 to their labelled maximum.
    pub fn line(&self, name: &str, values: &[f64], y: f64, height: f64, colour: &str) -> String {
        let most = values.iter().copied().fold(1.0, f64::max);
        let length = (self.right - self.left) / values.len().max(1) as f64;
        let points = values.iter().enumerate().map(|(place, value)| {
            let x = self.left + (place as f64 + 0.5) * length;
            format!("{x:.1},{:.1}", y + height * (1.0 - value / most))
        });
        let points = points.collect::<Vec<_>>().join(" ");
        let floor = y + height;
        let mut drawn = format!(
            "<line x1=\"{}\" x2=\"{}\" y1=\"{floor}\" y2=\"{floor}\" stroke=\"#94a3b8\"/>\
             <polyline points=\"{points}\" fill=\"none\" stroke=\"{colour}\" stroke-width=\"1.5\"/>",
            self.left, self.right
        );
        for (place, line) in name.split(' ').enumerate() {
            drawn += &text(0.0, y + 24.0 + place as f64 * 13.0, "name", line);
        }
        drawn += &text(0.0, y + 8.0, "", &format!("{most:.0}"));
        drawn + &text(0.0, floor, "", "0")
    }
}

/// Rounds up to the series 1, 2, 5, 10 …
fn round(least: f64) -> f64 {
    let power = 10_f64.powf(least.max(1e-9).log10().floor());
    let steps = [1.0, 2.0, 5.0, 10.0].into_iter().map(|step| step * power);
    steps.into_iter().find(|step| *step >= least).unwrap_or(power * 10.0)
}

/// Draws text at a position.
pub fn text(x: f64, y: f64, class: &str, said: &str) -> String {
    format!("<text x=\"{x:.1}\" y=\"{y:.1}\" class=\"{class}\">{}</text>", escaped(said))
}

/// Escapes text for HTML and SVG.
pub fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_have_their_places() {
        let axis = Axis { from: 10.0, to: 20.0, left: 100.0, right: 200.0 };
        assert_eq!(
            [5.0, 10.0, 15.0, 99.0].map(|time| axis.place(time)),
            [100.0, 100.0, 150.0, 200.0]
        );
        assert_eq!(axis.span(15.0, 15.0), (150.0, 1.5));
        assert_eq!([0.3, 1.0, 1.1, 7.0, 60.0].map(round), [0.5, 1.0, 2.0, 10.0, 100.0]);
        let ticks = axis.ticks(0.0);
        assert!(ticks.contains(">10 s<") && ticks.contains(">20 s<") && !ticks.contains(">21 s<"));
    }

    #[test]
    fn words_are_no_markup() {
        assert!(text(0.0, 0.0, "", "<a & \"b\">").contains(">&lt;a &amp; &quot;b&quot;&gt;<"));
    }
}
