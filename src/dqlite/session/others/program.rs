//! What a write can have left after an error, read from the instructions that EXPLAIN lists for it and for its triggers
//! (<https://sqlite.org/opcode.html>).
//!
//! The text of a statement does not show its triggers and constraints, and another connection may change them at any
//! time. But SQLite notices a new schema only when it runs a statement, so an EXPLAIN that follows the write compiles
//! the program that has just run.

use crate::dqlite::outcome::Doubt;

// How an instruction resolves a conflict (`OE_Rollback`, `OE_Abort` and `OE_Fail` in `sqliteInt.h`).
const ROLLBACK: i64 = 1;
const ABORT: i64 = 2;
const FAIL: i64 = 3;

/// The instructions that fail only for want of memory or disk, after which SQLite rolls back the whole transaction.
#[rustfmt::skip]
const INFALLIBLE: [&str; 22] = [
    "Affinity", "Close", "Column", "Copy", "Delete", "FinishSeek", "IdxDelete", "IdxInsert", "If", "IfNot", "Insert",
    "IntCopy", "Integer", "IsNull", "Noop", "NotExists", "NotFound", "NotNull", "Null", "RealAffinity", "Rowid", "SCopy",
];

/// What the program of a write does after an error.
#[derive(Debug, Clone, Default)]
pub(in crate::dqlite::session) struct Program {
    /// The extended codes of the conflicts that it resolves by FAIL.
    fails_with: Vec<i64>,
    /// Whether it may resolve any conflict by FAIL.
    may_always_fail: bool,
    /// Whether it may resolve a conflict by ROLLBACK.
    pub(in crate::dqlite::session) may_roll_back: bool,
    /// Whether SQLite expects that it may fail, and that it may write several rows. It keeps a statement journal if both
    /// hold (`usesStmtJournal` in `vdbeaux.c`).
    may_abort: bool,
    writes_several: bool,
    /// Whether an instruction that may fail can run after one that has written.
    may_fail_after_write: bool,
    /// The cursors of tables and indexes that it writes, unlike those of its temporary results.
    written_cursors: Vec<i64>,
    /// The address of the last instruction so far that writes.
    last_write: Option<i64>,
    /// Whether the statement's own instructions have ended. Constants and triggers follow.
    has_halted: bool,
}

impl Program {
    /// Returns what is known without the instructions: whether the statement or the schema has FAIL anywhere.
    pub(in crate::dqlite::session) fn unlisted(has_fail: bool) -> Self {
        Program {
            may_always_fail: has_fail,
            may_fail_after_write: true,
            may_roll_back: true,
            ..Program::default()
        }
    }

    /// Adds the next instruction, with its address and its operands P1, P2 and P5.
    pub(in crate::dqlite::session) fn add(
        &mut self,
        opcode: &str,
        [address, p1, p2, p5]: [i64; 4],
    ) {
        match opcode {
            "Halt" | "HaltIfNull" if p2 == FAIL => self.fails_with.push(p1),
            "Halt" | "HaltIfNull" if p2 == ROLLBACK => self.may_roll_back = true,
            "Halt" | "HaltIfNull" => self.may_abort |= p1 != 0 && p2 == ABORT,
            "Function" | "PureFunc" => self.may_abort = true,
            "VUpdate" => {
                self.may_abort = true;
                self.may_always_fail |= p5 == FAIL;
            }
            _ => {}
        }
        self.has_halted |= opcode == "Halt" && p1 == 0;
        if self.has_halted {
            return;
        }
        self.may_fail_after_write |= self.last_write.is_some() && !INFALLIBLE.contains(&opcode);
        match opcode {
            "OpenWrite" => self.written_cursors.push(p1),
            "Insert" | "IdxInsert" | "Delete" | "IdxDelete"
                if self.written_cursors.contains(&p1) =>
            {
                self.last_write = Some(address);
            }
            "Clear" | "Destroy" => self.last_write = Some(address),
            // A trigger, or the code of a virtual table, may fail after a write of its own.
            "Program" | "VUpdate" => {
                self.last_write = Some(address);
                self.may_fail_after_write = true;
                self.writes_several |= opcode == "Program";
            }
            "Next" | "Prev" | "VNext" | "SorterNext" | "Goto" => {
                self.writes_several |= self.last_write.is_some_and(|write| p2 <= write);
            }
            _ => {}
        }
    }

    /// Reports whether the write has kept nothing, despite the doubt.
    pub(in crate::dqlite::session) fn has_undone(&self, doubt: Doubt) -> bool {
        match doubt {
            Doubt::Fail(code) => !self.may_always_fail && !self.fails_with.contains(&code.into()),
            Doubt::NoJournal => self.may_abort && self.writes_several || !self.may_fail_after_write,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each part is chosen at random. `bad` is no JSON, and no number.
    const COLUMNS: [&str; 4] = [
        "a INT",
        "a INT NOT NULL",
        "a INT UNIQUE",
        "a INT UNIQUE ON CONFLICT REPLACE",
    ];
    const EXTRAS: [&str; 7] = [
        "",
        "CREATE INDEX i ON t (b)",
        "CREATE UNIQUE INDEX i ON t (json_extract(b, '$'))",
        "CREATE INDEX i ON t (json_extract(b, '$')); CREATE UNIQUE INDEX j ON t (a)",
        "CREATE INDEX i ON t (a) WHERE json_extract(b, '$') > 0",
        "CREATE TRIGGER g AFTER INSERT ON t BEGIN INSERT INTO log SELECT value FROM json_each(new.b); END",
        "CREATE TRIGGER g BEFORE UPDATE ON t BEGIN INSERT INTO log VALUES (1); SELECT json(new.b); END",
    ];
    const VALUES: [&str; 7] = [
        "1",
        "v",
        "json(v)",
        "(SELECT count(*) FROM json_each(v))",
        "(SELECT 1 LIMIT v)",
        "(SELECT sum(x) FROM (SELECT 9223372036854775807 AS x UNION ALL SELECT v = 'bad'))",
        "abs(7)",
    ];
    const WRITES: [&str; 7] = [
        "INSERT{or} INTO t SELECT n + 10, {a}, {b} FROM s",
        "INSERT{or} INTO t VALUES ({n}, {a1}, {b1})",
        "INSERT INTO t VALUES ({n}, {a1}, {b1}) ON CONFLICT DO UPDATE SET a = excluded.a, b = {b1}",
        "UPDATE{or} t SET a = (SELECT {a} FROM s WHERE n = id), b = (SELECT {b} FROM s WHERE n = id)",
        "UPDATE{or} t SET id = {n}, a = {a1}, b = {b1} WHERE id = 2",
        "DELETE FROM t WHERE (SELECT {a} FROM s WHERE n = id) IS NOT NULL",
        "INSERT{or} INTO t VALUES (20, 20, 20), ({n}, {a1}, {b1})",
    ];

    /// The bundled SQLite is the judge: what it has kept is in its tables and indexes.
    #[test]
    fn what_is_proven_undone_has_left_nothing_in_sqlite() {
        let mut random = fastrand::Rng::with_seed(37);
        let (mut proven, mut kept) = (0, 0);
        for _ in 0..4000 {
            let mut any = |all: &[&'static str]| all[random.usize(..all.len())];
            let schema = format!(
                "CREATE TABLE t (id INTEGER PRIMARY KEY, {}, b ANY){}; CREATE TABLE log (n); CREATE TABLE s (n, v);
                 INSERT INTO t VALUES (1, 1, 1), (2, 2, 2), (3, 3, 3); INSERT INTO s VALUES (1, 5), (2, 6), (3, 'bad'); {}; BEGIN",
                any(&COLUMNS),
                any(&["", " STRICT", " WITHOUT ROWID", " STRICT, WITHOUT ROWID"]),
                any(&EXTRAS),
            );
            let alone = |value: &str| match value {
                "v" => "'bad'".to_owned(),
                _ => value.replace("(v)", "('bad')").replace(" v", " 'bad'"),
            };
            let write = (any(&WRITES).replace("{or}", any(&["", " OR REPLACE", " OR IGNORE"])))
                .replace("{n}", any(&["1", "9", "'bad'"]))
                .replace("{a}", any(&VALUES))
                .replace("{b}", any(&VALUES))
                .replace("{a1}", &alone(any(&VALUES)))
                .replace("{b1}", &alone(any(&VALUES)));
            let sqlite = rusqlite::Connection::open_in_memory().unwrap();
            sqlite.execute_batch(&schema).unwrap();
            let content = || {
                let all = "SELECT (SELECT group_concat(id || quote(a) || quote(b)) FROM t NOT INDEXED) || \
                           (SELECT count(*) FROM log) || (SELECT group_concat(integrity_check) FROM pragma_integrity_check)";
                sqlite
                    .query_row(all, [], |row| row.get::<_, String>(0))
                    .ok()
            };
            let before = content();
            let Ok(Err(error)) = sqlite.prepare(&write).map(|mut write| write.execute([])) else {
                continue;
            };
            let code = error.sqlite_error().unwrap().extended_code;
            let error = crate::dqlite::outcome::statement_error(code as u64, "");
            let mut program = Program::default();
            let mut explain = sqlite.prepare(&format!("EXPLAIN {write}")).unwrap();
            let mut rows = explain.query([]).unwrap();
            while let Some(row) = rows.next().unwrap() {
                let operands = [0, 2, 3, 6].map(|column| row.get(column).unwrap());
                program.add(&row.get::<_, String>(1).unwrap(), operands);
            }
            let is_proven = Doubt::of(&error, true).is_none_or(|doubt| program.has_undone(doubt));
            let has_kept = content() != before;
            assert!(!(is_proven && has_kept), "{schema}\n{write}: {code}");
            proven += usize::from(is_proven);
            kept += usize::from(has_kept);
        }
        assert!(proven > 1000 && kept > 50, "{proven} proven, {kept} kept");
    }
}
