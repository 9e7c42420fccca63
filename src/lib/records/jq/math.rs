//! The builtins for numbers.

use std::cmp::Ordering;

use super::operators::compare;
use super::value::exception::{Exception, Outcome};
use super::value::{Builtin, Value};

/// The time of `jn` and `yn` grows with their order.
const ORDER_MAX: f64 = 1e6;

pub(super) fn named(name: &str, arity: usize) -> Option<Builtin> {
    macro_rules! functions {
        ($($name:literal => $function:expr),*; $($name2:literal => $function2:expr),*) => {
            match (name, arity) {
                $(($name, 0) => return Some(|input, _| Ok(f64::into($function(number(&input)?)))),)*
                $(($name2, 2) => return Some(|_, arguments| {
                    Ok(f64::into($function2(number(&arguments[0])?, number(&arguments[1])?)))
                }),)*
                _ => {}
            }
        };
    }
    // As in the C library, `gamma` is the logarithm.
    functions!(
        "sqrt" => f64::sqrt, "cbrt" => f64::cbrt, "exp" => f64::exp, "exp2" => f64::exp2,
        "exp10" => |x| 10_f64.powf(x), "expm1" => f64::exp_m1, "log" => f64::ln,
        "log2" => f64::log2, "log10" => f64::log10, "log1p" => f64::ln_1p, "sin" => f64::sin,
        "cos" => f64::cos, "tan" => f64::tan, "asin" => f64::asin, "acos" => f64::acos,
        "atan" => f64::atan, "sinh" => f64::sinh, "cosh" => f64::cosh, "tanh" => f64::tanh,
        "asinh" => libm::asinh, "acosh" => libm::acosh, "atanh" => libm::atanh, "erf" => libm::erf,
        "erfc" => libm::erfc, "gamma" => libm::lgamma, "lgamma" => libm::lgamma,
        "tgamma" => libm::tgamma, "j0" => libm::j0, "j1" => libm::j1, "y0" => libm::y0,
        "y1" => libm::y1, "logb" => logb, "significand" => |x| libm::frexp(x).0 * 2.0;
        "pow" => f64::powf, "atan2" => f64::atan2, "hypot" => f64::hypot, "fmin" => f64::min,
        "fmax" => f64::max, "fmod" => |a, b| a % b, "copysign" => f64::copysign,
        "drem" => libm::remainder, "remainder" => libm::remainder, "fdim" => libm::fdim,
        "nextafter" => libm::nextafter, "nexttoward" => libm::nextafter, "ldexp" => scale,
        "scalbln" => scale, "scalb" => scale_exactly
    );
    Some(match (name, arity) {
        ("-", 0) => |input, _| negated(&input),
        ("abs", 0) => |input, _| match compare(&input, &Value::count(0)) {
            Ordering::Less => negated(&input),
            Ordering::Equal | Ordering::Greater => Ok(input),
        },
        ("fabs", 0) => |input, _| absolute(&input),
        ("floor", 0) => |input, _| rounded(input, f64::floor),
        ("ceil", 0) => |input, _| rounded(input, f64::ceil),
        ("round", 0) => |input, _| rounded(input, f64::round),
        ("trunc", 0) => |input, _| rounded(input, f64::trunc),
        ("rint" | "nearbyint", 0) => |input, _| rounded(input, f64::round_ties_even),
        ("frexp", 0) => |input, _| {
            let (fraction, exponent) = libm::frexp(number(&input)?);
            Ok(vec![fraction.into(), i64::from(exponent).into()].into())
        },
        ("modf", 0) => |input, _| {
            let (fraction, whole) = libm::modf(number(&input)?);
            Ok(vec![fraction.into(), whole.into()].into())
        },
        ("fma", 3) => |_, arguments| {
            let [a, b, c] = [&arguments[0], &arguments[1], &arguments[2]].map(number);
            Ok(a?.mul_add(b?, c?).into())
        },
        ("jn", 2) => |_, arguments| bessel(libm::jn, arguments),
        ("yn", 2) => |_, arguments| bessel(libm::yn, arguments),
        ("nan", 0) => |_, _| Ok(f64::NAN.into()),
        ("infinite", 0) => |_, _| Ok(f64::INFINITY.into()),
        ("isnan", 0) => |input, _| Ok(Value::Bool(input.as_f64().is_some_and(f64::is_nan))),
        ("isinfinite", 0) => {
            |input, _| Ok(Value::Bool(input.as_f64().is_some_and(f64::is_infinite)))
        }
        ("isnormal", 0) => |input, _| Ok(Value::Bool(input.as_f64().is_some_and(f64::is_normal))),
        _ => return None,
    })
}

pub(super) fn absolute<'a>(value: &Value<'a>) -> Outcome<'a> {
    match value {
        Value::Number(exact) if exact.is_exact_integer() => {
            if exact.to_f64() < 0.0 {
                negated(value)
            } else {
                Ok(value.clone())
            }
        }
        _ => Ok(number(value)?.abs().into()),
    }
}

fn negated<'a>(value: &Value<'a>) -> Outcome<'a> {
    match value {
        Value::Number(number) => Ok(Value::Number(number.negated())),
        _ => Err(Exception::error("%v cannot be negated", &[value])),
    }
}

fn number<'a>(value: &Value<'a>) -> Outcome<'a, f64> {
    value.as_f64().ok_or_else(|| Exception::error("%v number required", &[value]))
}

fn rounded<'a>(value: Value<'a>, round: fn(f64) -> f64) -> Outcome<'a> {
    match &value {
        Value::Number(number) if number.is_exact_integer() => Ok(value),
        _ => Ok(round(number(&value)?).into()),
    }
}

fn logb(number: f64) -> f64 {
    if number == 0.0 || !number.is_finite() {
        number.abs().ln()
    } else {
        libm::ilogb(number).into()
    }
}

fn scale(number: f64, exponent: f64) -> f64 {
    libm::ldexp(number, exponent as i32)
}

fn scale_exactly(number: f64, exponent: f64) -> f64 {
    if exponent.trunc() == exponent { scale(number, exponent) } else { f64::NAN }
}

fn bessel<'a>(function: fn(i32, f64) -> f64, arguments: &[Value<'a>]) -> Outcome<'a> {
    let order = number(&arguments[0])?;
    let argument = number(&arguments[1])?;
    if order.abs() > ORDER_MAX {
        return Err(Exception::fatal("the order %v is above 1,000,000", &[&arguments[0]]));
    }
    Ok(function(order as i32, argument).into())
}
