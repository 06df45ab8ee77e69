use crate::sql::{Dialect, Fate, Flow, Target, Usage, Wrapping, flows};

/// Returns what `show` says of each placeholder, after the index of its parameter.
fn shown(sql: &str, show: impl Fn(&Flow) -> Option<String>) -> String {
    let all = flows(sql, Dialect::Sqlite);
    let all = all
        .iter()
        .filter_map(|flow| Some(format!("{} {}", flow.index, show(flow)?)));
    all.collect::<Vec<_>>().join(", ")
}

#[test]
fn a_value_is_followed_to_its_fate() {
    for (sql, expected) in [
        ("SELECT 1 WHERE a<-$1", "Compared(Start) -$1"),
        (
            "SELECT a = coalesce($1, 0)",
            "Compared(Equal) coalesce($1, 0)",
        ),
        ("SELECT a NOT BETWEEN 1 AND ($1)", "Compared(End) ($1)"),
        ("SELECT a IS NOT DISTINCT FROM $1", "Compared(Equal) $1"),
        ("SELECT (a, b) > (1, $1)", "Compared(End) $1"),
        ("SELECT a IN (VALUES ($1))", "Compared(Equal) VALUES ($1)"),
        ("SELECT a IN (1, $1)", "Listed $1"),
        ("UPDATE t SET a = 1, b = b + $1", "Stored b + $1"),
        ("UPDATE t SET a = $1 = b", "Compared(Equal) $1"),
        (
            "UPDATE t SET a = v.a FROM (VALUES ($1)) v (a)",
            "Stored v.a",
        ),
        (
            "WITH v AS (SELECT $1 AS a) SELECT t.a < w.a FROM t, v w",
            "Compared(Start) w.a",
        ),
        ("INSERT INTO t SELECT * FROM (VALUES (1, $1)) v", "Stored *"),
        (
            "SELECT a = f($1), a = $1::int, a = $1 || 'x', $1 IS NULL",
            "",
        ),
        ("SELECT a = $1; SELECT 1", ""),
    ] {
        let all = flows(sql, Dialect::Postgres);
        let found: Vec<_> = (all.iter().flat_map(Flow::paths))
            .filter(|path| matches!(path.fate, Fate::Stored | Fate::Compared(_) | Fate::Listed))
            .map(|path| format!("{:?} {}", path.fate, &sql[path.slot.bytes.clone()]))
            .collect();
        assert_eq!(found.join("; "), expected, "{sql}");
    }
}

#[test]
fn a_bare_operand_of_an_equality_or_a_list_is_found() {
    for (sql, expected) in [
        ("WHERE a = ? AND b<>:b;", "0 = ?, 1 <>:b"),
        ("WHERE ? == t.\"a\" OR ? = f(a)", "0 ? == t.\"a\""),
        ("WHERE left = ? OR offset NOT IN (?)", "0 = ?, 1 in"),
        ("WHERE a BETWEEN 1 AND ? = b OR a LIKE ? = b", ""),
        ("WHERE a NOT IN (?, f(?), ? + 1, (?))", "0 in, 3 in"),
        ("WHERE a IN (VALUES (?)) OR a IN (SELECT ?)", "0 in, 1 in"),
        ("WHERE a IN (SELECT value FROM json_each(?) LIMIT 1, ?)", ""),
        (
            "WHERE a = ? || 'x' OR a = ? COLLATE nocase OR a = ? < b",
            "",
        ),
        ("WHERE a >> ? OR a ->> ? OR a = -? OR a + ? = b", ""),
        ("UPDATE t SET a = ?, b = c = ? WHERE a = ?", "1 = ?, 2 = ?"),
        ("UPDATE t SET a = b IS DISTINCT FROM c, d = ?", ""),
        ("ON CONFLICT (a) WHERE a DO UPDATE SET a = ?", ""),
    ] {
        let found = shown(sql, |flow| match &flow.equality {
            Some(one) => Some(sql[one.whole.clone()].to_owned()),
            None => flow.is_member().then(|| "in".to_owned()),
        });
        assert_eq!(found, expected, "{sql}");
    }
}

#[test]
fn a_stored_parameter_has_its_column() {
    for (sql, expected) in [
        ("INSERT INTO t VALUES (?, 1, ?)", "0 t.0, 1 t.2"),
        (
            "insert or ignore into main.\"a \"\"t\" ([b c], `d`, e) values (?, ?+1, :e), (?5, max(?, 2), :e) returning ?",
            "0 a \"t.b c, 2 a \"t.e, 4 a \"t.b c, 2 a \"t.e",
        ),
        (
            "REPLACE INTO 't' AS x (end, 'a') SELECT ?, ?",
            "0 t.end, 1 t.a",
        ),
        (
            "UPDATE OR FAIL t SET a = ?, c = ? || 'x' WHERE d = ?",
            "0 t.a",
        ),
        (
            "INSERT INTO t (a) VALUES (?) ON CONFLICT (a) WHERE a > ? DO UPDATE SET b = ? ON CONFLICT DO UPDATE SET d = ?",
            "0 t.a, 2 t.b, 3 t.d",
        ),
        ("UPDATE t SET (a, b) = (?, -?), (c) = (?)", "0 t.a, 2 t.c"),
        ("WITH u (x) AS (SELECT ?) UPDATE t SET a = ?", "1 t.a"),
        ("INSERT INTO t VALUES (?0, ?)", ""),
        ("INSERT INTO t VALUES (?", ""),
    ] {
        let found = shown(sql, |Flow { path, .. }| match path.columns.first()? {
            _ if path.fate != Fate::Stored || path.wrapping > Wrapping::Parentheses => None,
            (table, Target::Named(name)) => Some(format!("{}.{name}", table.as_ref()?)),
            (table, Target::At(at)) => Some(format!("{}.{at}", table.as_ref()?)),
        });
        assert_eq!(found, expected, "{sql}");
    }
}

/// Returns a letter for each placeholder: stored or cast, `=`, or `*`.
fn letters(sql: &str) -> String {
    let letter = |flow: &Flow| match flow.usage {
        Usage::Converted => 's',
        Usage::Compared => '=',
        Usage::Computed => '*',
    };
    flows(sql, Dialect::Postgres).iter().map(letter).collect()
}

#[test]
fn only_a_whole_value_for_a_column_or_a_cast_is_converted() {
    for (sql, expected) in [
        ("SELECT $1, a / $2, round($3), $4::int", "***s"),
        ("INSERT INTO t (a) VALUES ($1, $2 + 1), (f($3), $4)", "s**s"),
        ("INSERT INTO t VALUES (ARRAY[$1, $2, $3])", "***"),
        ("INSERT INTO t SELECT $1, a / $2, $3 FROM u", "s*s"),
        ("INSERT INTO t SELECT * FROM (VALUES ($1)) AS v", "*"),
        ("INSERT INTO t VALUES ($1) RETURNING ($2), $3", "s**"),
        (
            "INSERT INTO t VALUES ($1) ON CONFLICT (a) DO UPDATE SET a = $2",
            "ss",
        ),
        ("UPDATE t SET a = $1, b = b * $2 WHERE c = $3", "s*="),
        ("UPDATE t SET (a, b) = ($1, $2), c = ($3, 1)", "ss*"),
        ("UPDATE t SET a = $1 WHERE b / $1 > 0", "s*"),
        ("SELECT max(x) FROM (VALUES ($1), ($2)) AS v (x)", "**"),
        ("SELECT a IN ($1, $2) OR a BETWEEN $3 AND $4", "===="),
        ("SELECT $1 <= $2, $3 < '10', $4 < a", "***="),
        ("INSERT INTO t SELECT $1 UNION SELECT $2", "**"),
    ] {
        assert_eq!(letters(sql), expected, "{sql}");
    }
}

#[test]
fn the_places_in_a_text_at_random_are_in_order_and_apart() {
    let words = "$1 $1 ($1) = < - * / ( ) , . a 'a' as in case then end select values from by max any between and set é";
    let words: Vec<_> = words.split(' ').collect();
    let mut random = fastrand::Rng::with_seed(13);
    for _ in 0..20_000 {
        let sql = (0..random.usize(0..12)).filter_map(|_| random.choice(&words));
        let sql = sql.copied().collect::<Vec<_>>().join(" ");
        let (all, mut end) = (flows(&sql, Dialect::Postgres), 0);
        assert_eq!(all.len(), sql.matches("$1").count(), "{sql}");
        for Flow {
            place,
            path,
            equality,
            ..
        } in all
        {
            assert!(
                path.fate == Fate::Other || path.operand.contains(&place.start),
                "{sql}"
            );
            assert!(
                path.sides.is_sorted_by(|a, b| a.bytes.end <= b.bytes.start),
                "{sql}"
            );
            let place = equality.map_or(place, |one| one.whole);
            assert!(end <= place.start, "{sql}");
            end = place.end;
        }
    }
}
