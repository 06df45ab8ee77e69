-- The numbers in `v` are those of `Code` in write.rs. No table is named after its conflict clause: the text of a
-- statement is not to show it.
CREATE TABLE series (n INTEGER PRIMARY KEY);
WITH RECURSIVE numbers (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < 200) INSERT INTO series SELECT n FROM numbers;
CREATE TABLE parent (id INTEGER PRIMARY KEY);

CREATE TABLE item (
    id, n, v CHECK (v <> 1),
    once AS (CASE WHEN v = 2 THEN 1 END) STORED UNIQUE,
    parent AS (CASE WHEN v = 3 THEN 1 END) STORED REFERENCES parent DEFERRABLE INITIALLY DEFERRED
);
CREATE TABLE item_keep (
    id, n, v,
    present AS (nullif(v, 1)) STORED NOT NULL ON CONFLICT FAIL,
    once AS (CASE WHEN v = 2 THEN 1 END) STORED UNIQUE ON CONFLICT FAIL,
    parent AS (CASE WHEN v = 3 THEN 1 END) STORED REFERENCES parent DEFERRABLE INITIALLY DEFERRED
);
CREATE TABLE item_undo (
    id, n, v,
    present AS (nullif(v, 1)) STORED NOT NULL ON CONFLICT ROLLBACK,
    once AS (CASE WHEN v = 2 THEN 1 END) STORED UNIQUE ON CONFLICT ROLLBACK,
    parent AS (CASE WHEN v = 3 THEN 1 END) STORED REFERENCES parent DEFERRABLE INITIALLY DEFERRED
);
CREATE INDEX item_id ON item (id);
CREATE INDEX item_keep_id ON item_keep (id);
CREATE INDEX item_undo_id ON item_undo (id);
INSERT INTO item VALUES (0, 0, 2);
INSERT INTO item_keep VALUES (0, 0, 2);
INSERT INTO item_undo VALUES (0, 0, 2);
CREATE VIEW written AS SELECT id, n FROM item UNION ALL SELECT id, n FROM item_keep UNION ALL SELECT id, n FROM item_undo;

CREATE TABLE slot (id, n INTEGER PRIMARY KEY, v);
INSERT INTO slot SELECT 0, n, 0 FROM series;
CREATE TRIGGER slot_forward AFTER UPDATE ON slot BEGIN INSERT INTO item VALUES (new.id, new.n, new.v); END;

CREATE VIEW inbox AS SELECT id, n, v FROM item;
CREATE TRIGGER inbox_forward INSTEAD OF INSERT ON inbox BEGIN INSERT INTO item VALUES (new.id, new.n, new.v); END;

CREATE VIEW inbox_or_keep AS SELECT id, n, v FROM item;
CREATE TRIGGER or_fail INSTEAD OF INSERT ON inbox_or_keep BEGIN INSERT OR FAIL INTO item VALUES (new.id, new.n, new.v); END;

CREATE VIEW inbox_keep AS SELECT id, n, v FROM item;
CREATE TRIGGER raise_fail INSTEAD OF INSERT ON inbox_keep BEGIN
    SELECT RAISE(FAIL, 'refused') WHERE new.v IN (1, 2);
    INSERT INTO item VALUES (new.id, new.n, new.v);
END;

CREATE VIEW inbox_refuse AS SELECT id, n, v FROM item;
CREATE TRIGGER raise_abort INSTEAD OF INSERT ON inbox_refuse BEGIN
    SELECT RAISE(ABORT, 'refused') WHERE new.v IN (1, 2);
    INSERT INTO item VALUES (new.id, new.n, new.v);
END;

CREATE VIEW inbox_undo AS SELECT id, n, v FROM item;
CREATE TRIGGER raise_rollback INSTEAD OF INSERT ON inbox_undo BEGIN
    SELECT RAISE(ROLLBACK, 'refused') WHERE new.v IN (1, 2);
    INSERT INTO item VALUES (new.id, new.n, new.v);
END;
