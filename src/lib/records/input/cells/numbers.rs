//! Reads numbers with a decimal point or a decimal comma, and with separators between thousands.

use crate::records::dates::Readings;

/// The separators between thousands, apart from the decimal mark of the other convention.
const GROUP_SEPARATORS: [char; 6] = [' ', '\u{a0}', '\u{202f}', '\u{2009}', '\'', '\u{2019}'];
const MINUS_SIGN: char = '\u{2212}';

/// Returns the number as it reads with a decimal point, and with a decimal comma.
pub(super) fn readings(cell: &str) -> Readings {
    [read(cell, '.', ','), read(cell, ',', '.')]
}

fn read(cell: &str, mark: char, other_mark: char) -> Option<String> {
    let is_digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    let (sign, unsigned) = cell
        .strip_prefix(['-', MINUS_SIGN])
        .map_or(("", cell.strip_prefix('+').unwrap_or(cell)), |rest| ("-", rest));
    let (mantissa, exponent) =
        unsigned.split_at(unsigned.find(['e', 'E']).unwrap_or(unsigned.len()));
    let (whole, fraction) = mantissa.split_once(mark).unwrap_or((mantissa, ""));
    if (whole.is_empty() && fraction.is_empty())
        || !is_digits(fraction)
        || !(exponent.is_empty() || exponent[1..].parse::<i32>().is_ok())
    {
        return None;
    }

    let mut number = String::with_capacity(cell.len() + 1);
    number.push_str(sign);
    match whole.chars().find(|c| !c.is_ascii_digit()) {
        None => number.push_str(if whole.is_empty() { "0" } else { whole }),
        Some(separator)
            if exponent.is_empty()
                && (separator == other_mark || GROUP_SEPARATORS.contains(&separator)) =>
        {
            for (index, group) in whole.split(separator).enumerate() {
                let fits = if index == 0 {
                    (1..=3).contains(&group.len()) && !group.starts_with('0')
                } else {
                    group.len() == 3
                };
                if !fits || !is_digits(group) {
                    return None;
                }
                number.push_str(group);
            }
        }
        Some(_) => return None,
    }

    if !fraction.is_empty() {
        number.extend([".", fraction]);
    }
    Some(number + exponent)
}
