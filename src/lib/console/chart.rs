//! Draws a time series as SVG. The stylesheet replaces the colours and fonts.

use plotters::prelude::*;

use super::error::{PageError, Result};

/// Draws `(seconds ago, value)` points, with a gap for each `None`. `label` formats values. No text
/// from the cluster enters the SVG, so pages embed it unescaped.
pub fn area(points: &[(f64, Option<f64>)], width: u32, label: fn(f64) -> String) -> Result<String> {
    let oldest = points.iter().map(|(age, _)| *age).fold(60.0, f64::max);
    let highest = points.iter().filter_map(|(_, value)| *value).fold(4.0, f64::max);
    let mut svg = String::new();
    {
        let root = SVGBackend::with_string(&mut svg, (width, 150)).into_drawing_area();
        let mut chart = ChartBuilder::on(&root)
            .margin_top(8)
            .margin_right(28)
            .x_label_area_size(22)
            .y_label_area_size(56)
            .build_cartesian_2d(-oldest..0.0, 0.0..highest * 1.15)
            .map_err(PageError::internal)?;
        chart
            .configure_mesh()
            .disable_x_mesh()
            .max_light_lines(0)
            .axis_style(TRANSPARENT)
            .x_labels(7)
            .y_labels(5)
            .x_label_formatter(&|seconds| {
                if *seconds > -0.5 { "now".to_owned() } else { format!("{seconds:.0} s") }
            })
            .y_label_formatter(&|value| label(*value))
            .draw()
            .map_err(PageError::internal)?;
        for run in points.split(|(_, value)| value.is_none()).filter(|run| !run.is_empty()) {
            let run = run.iter().filter_map(|(age, value)| Some((-age, (*value)?)));
            let series = AreaSeries::new(run, 0.0, BLUE).border_style(BLUE);
            chart.draw_series(series).map_err(PageError::internal)?;
        }
    }
    Ok(svg)
}
