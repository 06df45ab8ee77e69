//! What a Picodata instance says of its own health, and why the cluster has taken one offline.

use std::time::Duration;

use quorate::{Instance, Pool};
use serde_json::Value as Json;

use crate::check::Report;

/// From 26.2 on, and allowed for every user. Each instance is asked about itself: 26.2.1-rc2 cannot pass on the status of
/// another one that is healthy.
const STATUS: &str = "SELECT pico_instance_health_status(pico_instance_uuid())";
const REASON: &str = "SELECT target_state_reason FROM _pico_instance WHERE \"uuid\" = ";
/// The beginning of the reason for an instance whose replication has stopped (`reachability.rs`).
const REPLICATION_BROKEN: &str = "Replication broken";
/// The beginning of an issue with which every instance of a tier without buckets calls itself broken (`http_server/health.rs`).
const NO_BUCKETS: &str = "failed to get bucket status";

/// Reports the issues of an instance. `own` is a pool of that instance alone.
pub(super) fn report_status(own: &Pool, one: &Instance, time_limit: Duration, report: &mut Report) {
    let subject = one.to_string();
    let status = match own.within(time_limit).query_row::<(String,)>(STATUS, ()) {
        Ok((status,)) => serde_json::from_str(&status).unwrap_or(Json::Null),
        // An older server has no such function.
        Err(error)
            if error
                .message()
                .contains("function pico_instance_health_status") =>
        {
            return report.skipped(
                &subject,
                "instances report their health only in Picodata 26.2 and later",
            );
        }
        Err(error) => {
            let text = format!("its health cannot be read: {}", error.message());
            return report.warning("health", &subject, text, "see its log");
        }
    };
    let issues = status["issues"].as_array().into_iter().flatten();
    let mut issues: Vec<_> = issues.filter_map(Json::as_str).collect();
    if status["buckets"]["total"] == 0 && issues.iter().any(|one| one.starts_with(NO_BUCKETS)) {
        issues.retain(|one| !one.starts_with(NO_BUCKETS));
        if !issues.is_empty() {
            let text = format!("it reports: {}", issues.join("; "));
            report.warning("health", &subject, text, "see its log if this persists");
        }
        return;
    }
    let level = status["status"].as_str().unwrap_or("of unknown health");
    let text = match issues.is_empty() {
        true => format!("it reports itself as {level}"),
        false => format!("it reports itself as {level}: {}", issues.join("; ")),
    };
    match level {
        "healthy" => {}
        "broken" => report.problem("health", &subject, text, "see its log"),
        _ => report.warning("health", &subject, text, "see its log if this persists"),
    }
}

pub(super) fn report_offline(
    pool: &Pool,
    one: &Instance,
    time_limit: Duration,
    report: &mut Report,
) {
    let sql = format!("{REASON}'{}'", one.uuid.replace('\'', "''"));
    // Older servers have no such column; the state is reported all the same.
    let reason = pool.within(time_limit).query_row::<(String,)>(sql, ());
    let reason = reason.map(|(reason,)| reason).unwrap_or_default();
    let mut text = format!("the cluster reports it as {}", one.state);
    if !reason.is_empty() {
        text = format!("{text}: {reason}");
    }
    let (code, advice) = match reason.starts_with(REPLICATION_BROKEN) {
        true => ("replication", super::replication::ADVICE),
        false => (
            "not-online",
            "start it, or expel it if it is gone for good: picodata expel",
        ),
    };
    report.problem(code, &one.to_string(), text, advice);
}
