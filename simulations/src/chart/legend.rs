//! The legend. It is to the right of the figure, where it hides no curve.

use plotters::{
    element::{Circle, DashedPathElement, PathElement, Polygon, Text},
    style::{BLACK, Color},
};

use super::{
    canvas::{Area, Drawn, FINE, letters},
    curves::{BARS_MAX, dashes},
    figure::{CURVES_MAX, Chart, Look},
    marks::{self, Mark},
    palette::colour,
};

/// Sizes in CSS pixels.
const FROM_TOP: i32 = 20;
const LINE: i32 = 20;
const SAMPLE: i32 = 24;
const TEXT: u32 = 12;
/// The characters in a line, and the lines, that fit at these sizes.
const LETTERS_MAX: usize = 22;
const LINES_MAX: usize = 18;

fn wrapped(name: &str, width: usize) -> Vec<String> {
    let mut lines: Vec<Vec<char>> = Vec::new();
    for word in name.split(' ').map(|word| Vec::from_iter(word.chars())) {
        match lines
            .last_mut()
            .filter(|line| line.len() + word.len() < width)
        {
            Some(line) => line.extend([' '].into_iter().chain(word)),
            None => lines.extend(word.chunks(width).map(<[char]>::to_vec)),
        }
    }
    lines.resize(lines.len().max(1), Vec::new());
    lines.into_iter().map(String::from_iter).collect()
}

pub(super) fn draw(chart: &Chart, area: &Area<'_>) -> Drawn {
    let mut names =
        Vec::from_iter((!chart.legend.is_empty()).then(|| (None, chart.legend.clone())));
    names.extend(
        chart
            .curves
            .iter()
            .take(CURVES_MAX)
            .enumerate()
            .map(|(place, curve)| (Some(place), curve.name.clone())),
    );
    let left_out = chart.curves.len().saturating_sub(CURVES_MAX);
    names.extend((left_out > 0).then(|| (None, format!("and {left_out} not shown"))));
    // Many long names get smaller letters.
    let scaled = |count: usize, size: u32| count * TEXT as usize / size as usize;
    let fits = |size: &u32| {
        names
            .iter()
            .map(|(_, name)| wrapped(name, scaled(LETTERS_MAX, *size)).len())
            .sum::<usize>()
            <= scaled(LINES_MAX, *size)
    };
    let (size, fine) = ((1..=TEXT).rev().find(fits).unwrap_or(1), FINE as i32);
    let (height, mut y) = (
        LINE * fine * size.cast_signed() / TEXT.cast_signed(),
        FROM_TOP * fine,
    );
    for (place, name) in &names {
        place.map_or(Ok(()), |place| draw_sample(area, chart, y, place))?;
        for line in wrapped(name, scaled(LETTERS_MAX, size)) {
            area.draw(&Text::new(
                line,
                (place.map_or(0, |_| (SAMPLE + 8) * fine), y - height / 4),
                letters(size),
            ))?;
            y += height;
        }
    }
    Ok(())
}

fn draw_sample(area: &Area<'_>, chart: &Chart, y: i32, place: usize) -> Drawn {
    let fine = FINE as i32;
    let curve = &chart.curves[place];
    let ends = [(0, y), (SAMPLE * fine, y)];
    let style = colour(place).stroke_width(FINE * 2);
    match curve.look {
        Look::Line | Look::Steps => area.draw(&PathElement::new(ends, style))?,
        Look::Theory => {
            let (dash, gap) = dashes(chart, place);
            let style = BLACK.stroke_width(FINE * 3 / 2);
            area.draw(&DashedPathElement::new(
                ends,
                dash * fine,
                gap * fine,
                style,
            ))?;
        }
        Look::Marks => {}
    }
    if matches!(curve.look, Look::Steps | Look::Theory) || curve.dots.len() > BARS_MAX {
        return Ok(());
    }
    let (middle, style) = ((SAMPLE / 2 * fine, y), marks::style(place));
    match marks::mark(place) {
        Mark::Circle(size) => area.draw(&Circle::new(middle, size, style)),
        Mark::Corners(corners) => {
            let moved = corners
                .into_iter()
                .map(|(x, y)| (middle.0 + x, middle.1 + y));
            let moved: Vec<(i32, i32)> = moved.collect();
            match style.filled {
                true => area.draw(&Polygon::new(moved, style)),
                false => area.draw(&PathElement::new(moved, style)),
            }
        }
    }
}
