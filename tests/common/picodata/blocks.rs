//! The transactional blocks of 26.2: `DO $$ BEGIN … END $$` with LET, IF, RETURN QUERY and writes.

use rusqlite::types::Value;

use super::buckets::bucket;
use super::engine::{Engine, Failure, Outcome};
use super::error::PgError;
use super::lexer::{Kind, Token, syntax, tokens};
use super::plan::{Action, Plan, statement};
use super::types::Type;

/// A statement of a block. Its variables are parameters behind those of the block.
#[derive(Debug, Clone)]
pub enum Step {
    Let(Plan),
    If(Plan),
    EndIf,
    Run(Plan),
}

/// Plans the tokens of a block without its options, and adds the types of its parameters to `types`.
pub fn plan(
    engine: &Engine,
    sql: &str,
    words: &[Token],
    types: &mut Vec<Option<Type>>,
) -> Result<Plan, PgError> {
    let body = match words {
        [_, open, begin, body @ .., end, close]
            if open.is("$$") && begin.is("begin") && end.is("end") && close.is("$$") =>
        {
            body
        }
        _ => return Err(syntax(sql, 0, "Query")),
    };
    let body = without_range_checks(body);
    let numbers = words.iter().filter_map(|word| match word.kind {
        Kind::Param(number) => Some(number),
        _ => None,
    });
    let count = numbers.max().unwrap_or(0);
    types.resize(count, None);
    let (mut steps, mut variables, mut block) = (Vec::new(), Vec::<&str>::new(), Plan::empty(sql));
    for mut rest in body.split(|word| word.is(";")) {
        while !rest.is_empty() {
            let then = rest
                .iter()
                .position(|word| word.is("then"))
                .filter(|_| rest[0].is("if"));
            let own;
            (own, rest) = rest.split_at(then.map_or(rest.len(), |at| at + 1));
            let (step, query): (fn(Plan) -> Step, _) = match own {
                [end, _] if end.is("end") => {
                    steps.push(Step::EndIf);
                    continue;
                }
                [first, _, _, _, query @ .., _] if first.is("let") => (Step::Let, query.to_vec()),
                [first, condition @ .., _] if first.is("if") => {
                    (Step::If, [&tokens("SELECT")?, condition].concat())
                }
                [first, _, query @ ..] if first.is("return") => (Step::Run, query.to_vec()),
                _ => (Step::Run, own.to_vec()),
            };
            let as_parameter = |word: Token| match variables.iter().position(|name| word.is(name)) {
                Some(index) => Token {
                    kind: Kind::Param(count + index + 1),
                    ..word
                },
                None => word,
            };
            let plan = statement(
                engine,
                sql,
                query.into_iter().map(as_parameter).collect(),
                types,
            )?;
            if own[0].is("let") {
                variables.push(&own[1].text);
                types.push(Some(plan.columns[0].1));
            } else if own[0].is("return") {
                block.columns.clone_from(&plan.columns);
            }
            block.tables.extend(plan.tables.iter().cloned());
            block.tier = block.tier.or(plan.tier.clone());
            steps.push(step(plan));
        }
    }
    types.truncate(count);
    block.action = Action::Block(steps);
    Ok(block)
}

/// Drops `- -MIN + -MIN`. SQLite has no integers above 2^63 - 1, and would go on with a float.
fn without_range_checks(words: &[Token]) -> Vec<Token> {
    const MIN: &str = "9223372036854775808";
    let check = ["-", "-", MIN, "+", "-", MIN];
    let mut kept: Vec<Token> = Vec::new();
    for word in words {
        kept.push(word.clone());
        let start = kept.len().saturating_sub(check.len());
        if kept[start..].iter().map(|word| &word.text).eq(check) {
            kept.truncate(start);
        }
    }
    kept
}

/// Runs a block in one transaction.
pub fn run(
    engine: &mut Engine,
    block: &Plan,
    steps: &[Step],
    params: &[Value],
) -> Result<Outcome, Failure> {
    let plans = steps.iter().filter_map(|step| match step {
        Step::Let(plan) | Step::If(plan) | Step::Run(plan) => Some(plan),
        Step::EndIf => None,
    });
    let plans = plans.filter(|plan| !plan.tables.is_empty());
    let is_misplaced = |plan: &&Plan| {
        let among = |count| bucket(plan.bucket_key.as_ref()?, params, count);
        let right = plan.tier.as_ref().map(|tier| engine.facts().counts[tier]);
        right.is_some_and(|right| among(right as u32) != among(engine.count_for(plan)))
    };
    let misplaced = plans.clone().filter(is_misplaced).count();
    let buckets: Vec<_> = plans
        .map(|plan| bucket(plan.bucket_key.as_ref()?, params, engine.count_for(plan)))
        .collect();
    if buckets.iter().flatten().any(|one| Some(*one) != buckets[0]) && buckets[0].is_some() {
        return Err(PgError::sql("statement 1 and statement 2: different buckets").into());
    }
    if buckets.contains(&None) {
        return Err(PgError::sql("transaction can only be executed on a single bucket").into());
    }
    engine.facts().misplaced += misplaced;
    engine.write("BEGIN", &[]);
    let rows = rows_of(engine, steps, params.to_vec());
    engine.write(if rows.is_ok() { "COMMIT" } else { "ROLLBACK" }, &[]);
    let rows = rows.map_err(|failure| match failure {
        Failure::Other(error) if error.message.ends_with("got nil") => PgError::sql(
            "invalid transaction: transaction rolled-back: Failed to execute SQL statement: NOT NULL constraint failed: a column",
        )
        .into(),
        other => other,
    });
    rows.map(|rows| {
        if block.columns.is_empty() {
            Outcome::Done
        } else {
            Outcome::Rows(rows)
        }
    })
}

fn rows_of(
    engine: &mut Engine,
    steps: &[Step],
    mut values: Vec<Value>,
) -> Result<Vec<Vec<Value>>, Failure> {
    let (mut returned, mut skips) = (Vec::new(), false);
    for step in steps {
        let plan = match step {
            Step::EndIf => {
                skips = false;
                continue;
            }
            _ if skips => continue,
            Step::Let(plan) | Step::If(plan) | Step::Run(plan) => plan,
        };
        let Outcome::Rows(rows) = engine.run(plan, &values)? else {
            continue;
        };
        let first = rows.first().map_or(Value::Null, |row| row[0].clone());
        match step {
            Step::Let(_) => values.push(first),
            Step::If(_) => skips = first != Value::Integer(1),
            _ => returned.extend(rows),
        }
    }
    Ok(returned)
}
