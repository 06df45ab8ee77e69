-- The numbers in `v` are those of `Code` in write.rs.
CREATE TABLE series AS SELECT generate_series(1, 200) AS n;
CREATE TABLE parent (id int PRIMARY KEY);
CREATE TABLE item (
    id int,
    n int,
    v int CHECK (v <> 1),
    parent int GENERATED ALWAYS AS (CASE WHEN v = 3 THEN 1 END) STORED REFERENCES parent DEFERRABLE INITIALLY DEFERRED
);
CREATE INDEX ON item (id);
CREATE UNIQUE INDEX ON item (v) WHERE v = 2;
INSERT INTO item VALUES (0, 0, 2);
CREATE VIEW written AS SELECT id, n FROM item;
CREATE TABLE old_index (id oid);

-- The observer holds advisory lock 1 while statements are to wait, and lock 2 always. Lock 3 shows a slow commit.
-- Declared immutable, so that an index can call it.
CREATE FUNCTION act(v int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$
BEGIN
    IF current_setting('application_name') = 'observer' THEN
        RETURN v;
    ELSIF v = 1 THEN
        RAISE check_violation;
    ELSIF v IN (4, 8) THEN
        RAISE serialization_failure;
    ELSIF v = 5 THEN
        PERFORM set_config('lock_timeout', '1ms', true), pg_advisory_xact_lock_shared(2);
    ELSIF v = 6 THEN
        RAISE invalid_sql_statement_name;
    ELSIF v IN (7, 9) THEN
        PERFORM pg_advisory_xact_lock_shared(1);
    ELSIF v = 10 THEN
        -- A cancel request is held back during the commit, and raised by the line that logs the statement.
        PERFORM set_config('log_min_duration_statement', '0', false), set_config('synchronous_commit', 'local', true),
            set_config('commit_delay', '100000', true), pg_advisory_xact_lock_shared(3);
    ELSIF v = 11 THEN
        PERFORM set_config('synchronous_commit', 'on', true);
    END IF;
    RETURN v;
END $$;
CREATE FUNCTION act_on_row() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM act(new.v); RETURN new; END';
CREATE TRIGGER at_once BEFORE INSERT ON item
    FOR EACH ROW WHEN (new.v BETWEEN 4 AND 7) EXECUTE FUNCTION act_on_row();
CREATE CONSTRAINT TRIGGER at_commit AFTER INSERT ON item DEFERRABLE INITIALLY DEFERRED
    FOR EACH ROW WHEN (new.v BETWEEN 8 AND 11) EXECUTE FUNCTION act_on_row();

CREATE FUNCTION put(id int, n int, v int) RETURNS int LANGUAGE plpgsql AS
    'BEGIN INSERT INTO item VALUES (id, n, v); RETURN n; END';
-- Has the name of one of the server's functions that only read.
CREATE FUNCTION translate(id int, at int, code int, count int) RETURNS SETOF item LANGUAGE sql AS
    'INSERT INTO item SELECT $1, n, CASE WHEN n = $2 THEN $3 ELSE 0 END FROM series WHERE n <= $4 RETURNING *';
CREATE FUNCTION put_array(v int[], n int) RETURNS int LANGUAGE sql AS 'SELECT put(v[1], n, v[2])';
CREATE OPERATOR + (LEFTARG = int[], RIGHTARG = int, FUNCTION = put_array);

CREATE VIEW inbox AS SELECT id, n, v FROM item;
CREATE FUNCTION forward() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM put(new.id, new.n, new.v); RETURN new; END';
CREATE TRIGGER forward INSTEAD OF INSERT ON inbox FOR EACH ROW EXECUTE FUNCTION forward();
CREATE TABLE slot AS SELECT 0 AS id, n, 0 AS v FROM series;
CREATE TRIGGER forward BEFORE UPDATE ON slot FOR EACH ROW EXECUTE FUNCTION forward();

-- Commits each row but the last, which the end of the statement commits.
CREATE PROCEDURE put_each(id int, at int, code int, count int) LANGUAGE plpgsql AS $$
BEGIN
    FOR n IN 1..count LOOP
        PERFORM put(id, n, CASE WHEN n = at THEN code ELSE 0 END);
        IF n < count THEN
            COMMIT;
        END IF;
    END LOOP;
END $$;
CREATE PROCEDURE put_each_and_tell(id int, at int, code int, count int, INOUT n int, INOUT words text) LANGUAGE plpgsql AS
    'BEGIN CALL put_each(id, at, code, count); n := count; END';
ANALYZE series, slot;
