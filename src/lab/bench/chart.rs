//! A chart: lines over a row of cases, each point with its spread, as SVG.

use super::measure::Spread;
use plotters::prelude::*;

/// What a chart shows.
pub struct Chart {
    /// The label of the x axis.
    pub across: &'static str,
    /// The label of the y axis.
    pub up: &'static str,
    /// The cases, from left to right.
    pub cases: Vec<String>,
    /// The lines: a name, and a point for each case that has one.
    pub lines: Vec<(String, Vec<Option<Spread>>)>,
}

/// How large a chart is drawn; a page may show it smaller.
const SIZE: (u32, u32) = (720, 400);

/// The colours of the lines, in turn: Okabe and Ito's, which colour-blind people tell apart.
const COLOURS: [RGBColor; 7] = [
    RGBColor(0, 114, 178),
    RGBColor(213, 94, 0),
    RGBColor(0, 158, 115),
    RGBColor(204, 121, 167),
    RGBColor(230, 159, 0),
    RGBColor(86, 180, 233),
    RGBColor(0, 0, 0),
];

impl Chart {
    /// Draws it.
    pub fn draw(&self) -> Result<String, String> {
        let mut text = String::new();
        let drawn = self.draw_on(SVGBackend::with_string(&mut text, SIZE));
        drawn.map_err(|error| format!("cannot draw a chart: {error}"))?;
        Ok(text)
    }

    fn draw_on<'a>(&self, backend: SVGBackend<'a>) -> Result<(), Box<dyn std::error::Error + 'a>> {
        let area = backend.into_drawing_area();
        area.fill(&WHITE)?;
        let spreads = self.lines.iter().flat_map(|(_, points)| points).flatten();
        let highest = spreads.map(|spread| spread.max).fold(0.0, f64::max);
        let last = self.cases.len() as f64 - 1.0;
        let mut chart = ChartBuilder::on(&area)
            .margin(12)
            .x_label_area_size(44)
            .y_label_area_size(76)
            .build_cartesian_2d(-0.25..last + 0.25, 0.0..(highest * 1.05).max(f64::MIN_POSITIVE))?;
        // Label the axis only at the cases.
        let case = |at: &f64| {
            let is_case = (at.round() - at).abs() < 1e-6 && *at > -0.5;
            is_case
                .then(|| self.cases.get(at.round() as usize).cloned())
                .flatten()
                .unwrap_or_default()
        };
        chart
            .configure_mesh()
            .disable_x_mesh()
            .light_line_style(TRANSPARENT)
            .x_labels(2 * self.cases.len() + 1)
            .x_label_formatter(&case)
            .y_label_formatter(&|value| number(*value))
            .x_desc(self.across)
            .y_desc(self.up)
            .label_style(("sans-serif", 14))
            .draw()?;
        for ((name, points), colour) in self.lines.iter().zip(COLOURS.iter().cycle()) {
            let at =
                |(case, point): (usize, &Option<Spread>)| point.map(|spread| (case as f64, spread));
            let points: Vec<_> = points.iter().enumerate().filter_map(at).collect();
            let medians = points.iter().map(|(case, spread)| (*case, spread.median));
            let line = LineSeries::new(medians, colour.filled().stroke_width(2)).point_size(3);
            let key = |(x, y)| Rectangle::new([(x, y - 2), (x + 16, y + 2)], colour.filled());
            chart.draw_series(line)?.label(name).legend(key);
            chart.draw_series(points.iter().map(|(case, spread)| {
                PathElement::new([(*case, spread.min), (*case, spread.max)], colour.stroke_width(1))
            }))?;
        }
        let mut names = chart.configure_series_labels();
        names.position(SeriesLabelPosition::UpperLeft).background_style(WHITE.mix(0.8));
        names.label_font(("sans-serif", 14)).draw()?;
        area.present()?;
        Ok(())
    }
}

/// Formats a number as an axis label.
fn number(value: f64) -> String {
    match value {
        value if value >= 10_000.0 => format!("{:.0}k", value / 1000.0),
        value if value >= 10.0 || value == 0.0 => format!("{value:.0}"),
        value => format!("{value:.2}"),
    }
}
