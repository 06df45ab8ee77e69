-- The tables of benches/workloads.py for shop.go and for Rust's shop.rs. Those of the other works have the names item and stock.
DROP TABLE IF EXISTS customer;
DROP TABLE IF EXISTS article;
DROP TABLE IF EXISTS supply;
DROP TABLE IF EXISTS sale;
DROP TABLE IF EXISTS line;
DROP TABLE IF EXISTS log;
CREATE TABLE customer (id INTEGER PRIMARY KEY, name TEXT, balance INTEGER);
CREATE TABLE article (id INTEGER PRIMARY KEY, name TEXT, cents INTEGER);
CREATE TABLE supply (item INTEGER PRIMARY KEY, n INTEGER);
CREATE TABLE sale (id INTEGER PRIMARY KEY, customer INTEGER, cents INTEGER);
CREATE TABLE line (sale INTEGER, item INTEGER, n INTEGER, cents INTEGER, PRIMARY KEY (sale, item));
CREATE TABLE log (id INTEGER PRIMARY KEY, n INTEGER, message TEXT);
WITH RECURSIVE number (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM number WHERE n < 999)
    INSERT INTO customer SELECT n, 'customer ' || n, 0 FROM number;
INSERT INTO article SELECT id, 'item ' || id, 100 + id FROM customer;
INSERT INTO supply SELECT id, 1000000 FROM article;
