//! Arithmetic with times and durations. Django stores a duration as a number of microseconds.

use jiff::SignedDuration;
use jiff::civil::{DateTime, Time};
use num_bigint::BigUint;

use crate::embedded::node::functions::exact::Fraction;
use crate::embedded::node::functions::stored::{Moment, read_time, shifted};
use crate::embedded::node::functions::value::{Answer, Value, fixed};

/// In microseconds.
const SECOND: i128 = 1_000_000;
const DAY: i128 = 86_400 * SECOND;

pub(super) fn time_diff(arguments: &[Value<'_>]) -> Answer {
    let [left, right] = fixed(arguments)?;
    let time =
        |value| read_time(value)?.ok_or_else(|| String::from("expected a time as in 10:30:00"));
    integer(time(left)?.duration_since(time(right)?).as_micros())
}

pub(super) fn timestamp_diff(arguments: &[Value<'_>]) -> Answer {
    let [left, right] = fixed(arguments)?;
    let moment = |value| {
        Moment::read(value)?.ok_or_else(|| String::from("expected a date as in 2024-03-01"))
    };
    integer(difference(moment(left)?, moment(right)?)?)
}

/// Applies the operator in the first argument to the two others.
pub(super) fn compute(arguments: &[Value<'_>]) -> Answer {
    let [operator, left, right] = fixed(arguments)?;
    match (operator.text()?.trim(), left, right) {
        ("+", ..) => sum(left, 1, right),
        ("-", ..) => sum(left, -1, right),
        ("*", Value::Integer(left), Value::Integer(right)) => {
            integer(i128::from(*left) * i128::from(*right))
        }
        ("*", ..) => Ok(Value::Real(left.real()? * right.real()?)),
        ("/", ..) if right.real()? == 0.0 => Err("division by zero".into()),
        ("/", Value::Integer(left), Value::Integer(right)) => {
            let size = |number: &i64| BigUint::from(number.unsigned_abs());
            let quotient = Fraction::new(size(left), size(right), 0).to_f64();
            Ok(Value::Real(if (*left < 0) == (*right < 0) {
                quotient
            } else {
                -quotient
            }))
        }
        ("/", ..) => Ok(Value::Real(left.real()? / right.real()?)),
        _ => Err("expected one of the operators +, -, * and /".into()),
    }
}

enum Operand {
    Duration(i128),
    Moment(Moment),
}

/// Returns a text: a date, with a time if the operand has one, or a duration.
fn sum(left: &Value<'_>, sign: i128, right: &Value<'_>) -> Answer {
    let read = |value: &Value<'_>| -> Answer<_> {
        Ok(match value {
            Value::Integer(microseconds) => Some(Operand::Duration((*microseconds).into())),
            other => Moment::read(other)?.map(Operand::Moment),
        })
    };
    let (Some(left), Some(right)) = (read(left)?, read(right)?) else {
        return Ok(Value::Null);
    };
    let text = match (left, sign, right) {
        (Operand::Duration(left), _, Operand::Duration(right)) => {
            duration_text(left + sign * right)
        }
        (Operand::Moment(moment), _, Operand::Duration(by))
        | (Operand::Duration(by), 1, Operand::Moment(moment)) => moved(moment, sign, by)?.text(),
        (Operand::Moment(left), -1, Operand::Moment(right)) => {
            duration_text(difference(left, right)?)
        }
        _ => return Err("a date cannot be added to a date, or subtracted from a duration".into()),
    };
    Ok(text.into())
}

/// A date alone moves by the whole days of a duration, rounded down.
fn moved(moment: Moment, sign: i128, by: i128) -> Answer<Moment> {
    let by = sign * moment.time.map_or(by.div_euclid(DAY) * DAY, |_| by);
    // This is far beyond any date.
    let by = SignedDuration::from_micros(by.try_into().unwrap_or(i64::MAX));
    let sum = shifted(from_midnight(moment), by)?;
    Ok(Moment {
        date: sum.date(),
        time: moment.time.map(|_| sum.time()),
    })
}

fn from_midnight(moment: Moment) -> DateTime {
    DateTime::from_parts(moment.date, moment.time.unwrap_or(Time::MIN))
}

fn difference(left: Moment, right: Moment) -> Answer<i128> {
    if left.time.is_some() != right.time.is_some() {
        return Err("one date has a time and the other has none; cast one of them".into());
    }
    Ok(from_midnight(left)
        .duration_since(from_midnight(right))
        .as_micros())
}

fn integer(number: i128) -> Answer {
    (number.try_into().map(Value::Integer)).map_err(|_| "the result does not fit 64 bits".into())
}

/// Writes a duration as Python does: `-2 days, 3:04:05.000006`.
fn duration_text(microseconds: i128) -> String {
    let (days, rest) = (microseconds.div_euclid(DAY), microseconds.rem_euclid(DAY));
    let days = match days {
        0 => String::new(),
        1 | -1 => format!("{days} day, "),
        _ => format!("{days} days, "),
    };
    let fraction = match rest % SECOND {
        0 => String::new(),
        fraction => format!(".{fraction:06}"),
    };
    let seconds = rest / SECOND;
    format!(
        "{days}{}:{:02}:{:02}{fraction}",
        seconds / 3600,
        seconds / 60 % 60,
        seconds % 60
    )
}
