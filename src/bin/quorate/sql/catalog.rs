//! The tables, columns and schema of a database, in one form for all three kinds of server, and the shell commands that
//! show them.

use quorate::{Database, Pool, Rows, ValueRef};

use super::fault::Fault;
use super::output::text;
use super::picodata;
use super::picodata::tables::Table;
use super::shell::Shell;

/// The kind of server whose catalogue is queried.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Server {
    Dqlite,
    Picodata,
    Postgres,
}

impl Server {
    /// Returns the server of a pool that has connected. Before its first connection, Picodata counts as PostgreSQL.
    pub(super) fn of(pool: &Pool) -> Server {
        match pool.config().database() {
            Database::Dqlite => Server::Dqlite,
            _ if pool.instances().is_empty() => Server::Postgres,
            _ => Server::Picodata,
        }
    }
}

/// A column of a table or a view.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Column {
    /// The table as a user writes it: quoted if necessary, and with the schema if the name alone is not enough.
    pub(super) table: String,
    /// The table as the shell's own statements name it.
    pub(super) table_in_sql: String,
    pub(super) name: String,
    /// The declared type.
    pub(super) kind: String,
    /// The type that the values have: for a domain of PostgreSQL, the type that it is based on.
    pub(super) base: String,
    pub(super) is_nullable: bool,
    pub(super) default: Option<String>,
    pub(super) is_in_key: bool,
    pub(super) source: Source,
}

/// Where the values of a column come from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Source {
    /// The statement, or the default.
    Statement,
    /// A sequence, unless the statement overrides it: GENERATED ALWAYS AS IDENTITY.
    Identity,
    /// The other columns. No statement can set it.
    Expression,
}

/// Rows of texts, with `None` for NULL.
pub(super) type Texts = Vec<Vec<Option<String>>>;

/// A function that runs a query with texts as its parameters.
pub(super) type Ask<'a> = &'a mut dyn FnMut(&str, &[&str]) -> quorate::Result<Texts>;

/// In `hidden`, 1 marks the arguments of a virtual table, which `SELECT *` leaves out, and 2 and 3 generated columns.
const DQLITE_COLUMNS: &str = "SELECT m.name, p.name, p.type, NOT p.\"notnull\", p.dflt_value, p.pk > 0, \
     CASE WHEN p.hidden > 1 THEN 'expression' END \
     FROM sqlite_master m JOIN pragma_table_xinfo(m.name) p \
     WHERE m.type IN ('table', 'view') AND m.name NOT LIKE 'sqlite!_%' ESCAPE '!' AND p.hidden <> 1 \
     AND (?1 = '' OR lower(m.name) = lower(?1)) ORDER BY m.name, p.cid";

const POSTGRES_COLUMNS: &str = "SELECT c.oid::regclass::text, a.attname::text, format_type(a.atttypid, a.atttypmod), \
     NOT a.attnotnull, pg_get_expr(d.adbin, d.adrelid), \
     EXISTS (SELECT FROM pg_index i WHERE i.indrelid = c.oid AND i.indisprimary AND a.attnum = ANY (i.indkey)), \
     CASE WHEN a.attgenerated <> '' THEN 'expression' WHEN a.attidentity = 'a' THEN 'identity' END, \
     (WITH RECURSIVE base AS (SELECT t.oid, t.typbasetype FROM pg_type t WHERE t.oid = a.atttypid UNION ALL \
                              SELECT t.oid, t.typbasetype FROM pg_type t JOIN base b ON t.oid = b.typbasetype) \
      SELECT format_type(oid, NULL) FROM base WHERE typbasetype = 0) \
     FROM pg_class c JOIN pg_attribute a ON a.attrelid = c.oid \
     LEFT JOIN pg_attrdef d ON d.adrelid = c.oid AND d.adnum = a.attnum \
     WHERE a.attnum > 0 AND NOT a.attisdropped AND c.relkind IN ('r', 'p', 'v', 'm', 'f') AND CASE WHEN $1 = '' \
     THEN c.relnamespace NOT IN (SELECT oid FROM pg_namespace WHERE nspname LIKE 'pg!_%' ESCAPE '!' \
                                 OR nspname = 'information_schema') \
     ELSE c.oid = coalesce(to_regclass(quote_ident($1)), to_regclass($1)) END \
     ORDER BY c.oid::regclass::text, a.attnum";

/// Returns the columns of `table`, or of all tables if it is empty.
pub(super) fn read_columns(
    server: Server,
    table: &str,
    ask: Ask<'_>,
) -> quorate::Result<Vec<Column>> {
    let sql = match server {
        Server::Dqlite => DQLITE_COLUMNS,
        Server::Postgres => POSTGRES_COLUMNS,
        Server::Picodata => {
            let tables = picodata::tables::read(table, |sql| ask(sql, &[]))?;
            return Ok(tables.iter().flat_map(picodata_columns).collect());
        }
    };
    // PostgreSQL knows best which of its names need quotes.
    let quote = |name: String| match server {
        Server::Dqlite => (as_typed(server, &name), quoted(&name)),
        _ => (name.clone(), name),
    };
    Ok(ask(sql, &[table])?
        .into_iter()
        .map(|row| {
            let mut fields = row.into_iter();
            let mut next = || fields.next().flatten();
            let (table, name) = (next().unwrap_or_default(), next().unwrap_or_default());
            let kind = next().unwrap_or_default();
            let (table, table_in_sql) = quote(table);
            Column {
                table,
                table_in_sql,
                name,
                is_nullable: is_true(next()),
                default: next(),
                is_in_key: is_true(next()),
                source: match next().as_deref() {
                    Some("expression") => Source::Expression,
                    Some("identity") => Source::Identity,
                    _ => Source::Statement,
                },
                base: next().unwrap_or_else(|| kind.clone()),
                kind,
            }
        })
        .collect())
}

fn is_true(text: Option<String>) -> bool {
    matches!(text.as_deref(), Some("1" | "true"))
}

fn picodata_columns(table: &Table) -> impl Iterator<Item = Column> {
    table.columns.iter().map(|column| Column {
        table: as_typed(Server::Picodata, &table.name),
        table_in_sql: quoted(&table.name),
        name: column.name.clone(),
        kind: column.kind.clone(),
        base: column.kind.clone(),
        is_nullable: column.is_nullable,
        default: None,
        is_in_key: table.is_in_key(&column.name),
        source: Source::Statement,
    })
}

/// The statements can be run in this order. SQLite creates the tables `sqlite_…` itself, and refuses statements that do.
/// A virtual table creates its own tables, whose names begin with its name.
const DQLITE_SCHEMA: &str = "SELECT CASE WHEN type = 'table' AND sql LIKE 'CREATE TABLE %' AND EXISTS \
       (SELECT 1 FROM sqlite_master v WHERE v.sql LIKE 'CREATE VIRTUAL TABLE %' \
        AND substr(m.name, 1, length(v.name) + 1) = v.name || '_') \
     THEN 'CREATE TABLE IF NOT EXISTS' || substr(sql, 13) ELSE sql END || ';' \
     FROM sqlite_master m WHERE sql IS NOT NULL \
     AND CASE WHEN ?1 = '' THEN name NOT LIKE 'sqlite!_%' ESCAPE '!' ELSE lower(tbl_name) = lower(?1) END \
     ORDER BY tbl_name, CASE type WHEN 'table' THEN 0 WHEN 'view' THEN 1 WHEN 'index' THEN 2 ELSE 3 END, name";

/// A partition gets the indexes and the triggers of the table that it belongs to, so these are listed only there.
const POSTGRES_SCHEMA: &str = "SELECT definition FROM (\
     SELECT c.oid, 0 AS part, CASE WHEN c.relkind IN ('v', 'm') \
     THEN format(E'CREATE %sVIEW %s AS\\n%s', CASE c.relkind WHEN 'm' THEN 'MATERIALIZED ' ELSE '' END, \
                 c.oid::regclass, pg_get_viewdef(c.oid)) \
     WHEN c.relispartition THEN \
       format('CREATE TABLE %s PARTITION OF %s %s%s;', c.oid::regclass, \
              (SELECT inhparent::regclass FROM pg_inherits WHERE inhrelid = c.oid), pg_get_expr(c.relpartbound, c.oid), \
              ' PARTITION BY ' || pg_get_partkeydef(c.oid)) \
     ELSE format(E'CREATE TABLE %s (\\n  %s\\n)%s;', c.oid::regclass, concat_ws(E',\\n  ', \
       (SELECT string_agg(concat_ws(' ', quote_ident(a.attname), format_type(a.atttypid, a.atttypmod), \
                                    CASE WHEN a.attnotnull THEN 'NOT NULL' END, \
                                    CASE WHEN a.attidentity <> '' THEN 'GENERATED ' || CASE a.attidentity \
                                         WHEN 'a' THEN 'ALWAYS' ELSE 'BY DEFAULT' END || ' AS IDENTITY' \
                                         WHEN a.attgenerated <> '' THEN 'GENERATED ALWAYS AS (' || \
                                              pg_get_expr(d.adbin, d.adrelid) || ') STORED' \
                                         ELSE 'DEFAULT ' || pg_get_expr(d.adbin, d.adrelid) END), \
                          E',\\n  ' ORDER BY a.attnum) \
        FROM pg_attribute a LEFT JOIN pg_attrdef d ON d.adrelid = a.attrelid AND d.adnum = a.attnum \
        WHERE a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped), \
       (SELECT string_agg(format('CONSTRAINT %I %s', k.conname, pg_get_constraintdef(k.oid)), E',\\n  ' \
                          ORDER BY k.contype DESC, k.conname) \
        FROM pg_constraint k WHERE k.conrelid = c.oid AND k.contype IN ('p', 'u', 'c', 'f', 'x'))), \
       ' PARTITION BY ' || pg_get_partkeydef(c.oid)) END AS definition \
     FROM pg_class c WHERE c.relkind IN ('r', 'p', 'v', 'm', 'f') \
     UNION ALL SELECT i.indrelid, 1, pg_get_indexdef(i.indexrelid) || ';' FROM pg_index i \
     WHERE NOT EXISTS (SELECT FROM pg_constraint k WHERE k.conindid = i.indexrelid) \
     AND NOT EXISTS (SELECT FROM pg_inherits WHERE inhrelid = i.indexrelid) \
     UNION ALL SELECT t.tgrelid, 2, pg_get_triggerdef(t.oid) || ';' FROM pg_trigger t WHERE NOT t.tgisinternal \
     AND NOT EXISTS (SELECT FROM pg_inherits h JOIN pg_class p ON p.oid = h.inhrelid AND p.relispartition \
                     JOIN pg_trigger o ON o.tgrelid = h.inhparent AND o.tgname = t.tgname \
                     WHERE h.inhrelid = t.tgrelid)) parts \
     JOIN pg_class c ON c.oid = parts.oid WHERE CASE WHEN $1 = '' \
     THEN c.relnamespace NOT IN (SELECT oid FROM pg_namespace WHERE nspname LIKE 'pg!_%' ESCAPE '!' \
                                 OR nspname = 'information_schema') \
     ELSE c.oid = coalesce(to_regclass(quote_ident($1)), to_regclass($1)) END \
     ORDER BY c.oid::regclass::text, part, definition";

/// Returns the statements that create `table`, or all tables if it is empty.
fn read_schema(server: Server, table: &str, ask: Ask<'_>) -> quorate::Result<Vec<String>> {
    let sql = match server {
        Server::Dqlite => DQLITE_SCHEMA,
        Server::Postgres => POSTGRES_SCHEMA,
        Server::Picodata => {
            let tables = picodata::tables::read(table, |sql| ask(sql, &[]))?;
            let create = |table: &Table| table.statements(&|name| as_typed(server, name));
            return Ok(tables.iter().flat_map(create).collect());
        }
    };
    Ok(ask(sql, &[table])?
        .into_iter()
        .flatten()
        .flatten()
        .collect())
}

/// Reads all rows as texts.
pub(super) fn texts(mut rows: Rows<'_>) -> quorate::Result<Texts> {
    let mut all = Vec::new();
    while let Some(row) = rows.next()? {
        let mut texts = Vec::with_capacity(row.len());
        for index in 0..row.len() {
            let value = row.value(index)?;
            texts.push((!value.is_null()).then(|| {
                let mut out = String::new();
                text::push(&value, &mut out);
                out
            }));
        }
        all.push(texts);
    }
    Ok(all)
}

/// The SQL keywords that the shell completes. A name that is a keyword must be quoted.
const KEYWORDS: &str = "\
    add all alter analyze and any as asc begin between by cascade case cast check collate column commit conflict \
    constraint create cross current_date current_time current_timestamp default delete desc distinct distributed do \
    drop else end except exists explain false foreign from full globally grant group having if in index inner insert \
    intersect into is join key left like limit natural not null offset on or order outer over partition pragma \
    primary references release rename replace returning revoke right rollback savepoint select set table then to \
    transaction trigger true union unique update user using vacuum values view when where window with";

pub(super) fn keywords() -> impl Iterator<Item = &'static str> {
    KEYWORDS.split(' ')
}

/// The other words that one of the servers reserves, or reads as a value or a type.
const RESERVED: &str = "\
    analyse array asymmetric authorization autoincrement bigint binary bool boolean both char collation concurrently \
    current_catalog current_role current_schema current_user datetime decimal deferrable double escape fetch filter \
    for freeze glob ilike initially int integer isnull lateral leading localtime localtimestamp match nothing notnull \
    number numeric only option overlaps placing raise regexp session_user similar smallint some string substring \
    symmetric system_user tablesample text trailing trim unknown unsigned uuid varchar variadic verbose";

/// Returns a name for a statement that the shell runs. It is always quoted: no list of keywords fits every version of
/// a server, and PostgreSQL reads some of them as values.
pub(super) fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// Returns a name for a user to read, with quotes only if it needs them. Except for SQLite, servers fold unquoted
/// capitals to lower case.
pub(super) fn as_typed(server: Server, name: &str) -> String {
    let is_letter = |c: char| match server {
        Server::Dqlite => c.is_ascii_alphabetic() || c == '_',
        _ => c.is_ascii_lowercase() || c == '_',
    };
    let is_plain = name.starts_with(is_letter)
        && name.chars().all(|c| is_letter(c) || c.is_ascii_digit())
        && !(keywords().chain(RESERVED.split(' '))).any(|word| word.eq_ignore_ascii_case(name));
    match is_plain {
        true => name.to_owned(),
        false => quoted(name),
    }
}

pub(super) fn tables(shell: &mut Shell, _: &[&str]) -> Result<(), Fault> {
    const DQLITE: &str = "SELECT name FROM sqlite_master WHERE type IN ('table', 'view') \
         AND name NOT LIKE 'sqlite!_%' ESCAPE '!' ORDER BY name";
    const POSTGRES: &str = "SELECT table_schema AS schema, table_name AS name FROM information_schema.tables \
         WHERE table_schema NOT IN ('pg_catalog', 'information_schema') \
         UNION ALL SELECT schemaname, matviewname FROM pg_matviews \
         WHERE has_table_privilege(format('%I.%I', schemaname, matviewname), 'SELECT') ORDER BY 1, 2";
    match shell.server()? {
        Server::Dqlite => shell.statement(DQLITE)?,
        Server::Postgres => shell.statement(POSTGRES)?,
        Server::Picodata => {
            let rows = shell.texts("SELECT name FROM _pico_table", &[])?;
            let names = rows.into_iter().flatten().flatten();
            let mut names: Vec<_> = names.filter(|name| !name.starts_with("_pico_")).collect();
            names.sort();
            write_names(shell, &names)?;
        }
    }
    Ok(())
}

/// Shows the columns of a table or, without an argument, the tables.
pub(super) fn columns(shell: &mut Shell, words: &[&str]) -> Result<(), Fault> {
    let Some(table) = words.first() else {
        return tables(shell, words);
    };
    let columns = columns_of(shell, table)?;
    let rows = columns.iter().map(|column| {
        let texts: [&str; 5] = [
            &column.name,
            &column.kind,
            if column.is_nullable { "yes" } else { "no" },
            column.default.as_deref().unwrap_or_default(),
            if column.is_in_key { "primary" } else { "" },
        ];
        texts.map(ValueRef::Text)
    });
    let names = ["column", "type", "nullable", "default", "key"];
    shell.output.write(&names, rows)?;
    Ok(())
}

/// Returns the columns of a table, or an error if it does not exist.
pub(super) fn columns_of(shell: &mut Shell, table: &str) -> Result<Vec<Column>, Fault> {
    let server = shell.server()?;
    let columns = read_columns(server, table, &mut |sql, params| shell.texts(sql, params))?;
    match columns.is_empty() {
        true => Err(no_table(table)),
        false => Ok(columns),
    }
}

fn no_table(table: &str) -> Fault {
    Fault::Command(format!("there is no table {table:?}; see .tables"))
}

pub(super) fn schema(shell: &mut Shell, words: &[&str]) -> Result<(), Fault> {
    let table = words.first().copied().unwrap_or_default();
    let server = shell.server()?;
    let statements = read_schema(server, table, &mut |sql, params| shell.texts(sql, params))?;
    if statements.is_empty() && !table.is_empty() {
        return Err(no_table(table));
    }
    let mut text = statements.join("\n");
    if !text.is_empty() {
        text.push('\n');
    }
    shell.output.text(&text)?;
    Ok(())
}

pub(super) fn databases(shell: &mut Shell, _: &[&str]) -> Result<(), Fault> {
    if shell.database() != Database::Dqlite && shell.server()? == Server::Postgres {
        shell.statement("SELECT datname AS name FROM pg_database WHERE datallowconn ORDER BY 1")?;
        return Ok(());
    }
    // The other two servers do not list their databases.
    let name = shell.config.name().to_owned();
    write_names(shell, &[name])?;
    shell.note("this server does not list its databases; this is the current one");
    Ok(())
}

fn write_names(shell: &mut Shell, names: &[String]) -> Result<(), Fault> {
    let rows = names.iter().map(|name| [ValueRef::Text(name)]);
    shell.output.write(&["name"], rows)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_quoted_where_it_must_be() {
        for (server, name, expected) in [
            (Server::Dqlite, "item_2", "item_2"),
            (Server::Dqlite, "Item", "Item"),
            (Server::Picodata, "Item", "\"Item\""),
            (Server::Dqlite, "Order", "\"Order\""),
            (Server::Dqlite, "a \"b\"", "\"a \"\"b\"\"\""),
            (Server::Postgres, "", "\"\""),
        ] {
            assert_eq!(as_typed(server, name), expected);
        }
    }
}
