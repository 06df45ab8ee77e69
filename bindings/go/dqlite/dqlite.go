// Package dqlite is a database/sql driver for dqlite, which is SQLite replicated with Raft. A program written for
// go-dqlite switches to it by changing the import path.
//
//	store := dqlite.NewInmemServerStore()
//	store.Set(ctx, []dqlite.ServerInfo{{Address: "10.0.0.1:9001"}})
//	d, err := dqlite.NewDriver(store)
//	sql.Register("dqlite", d)
//	db, err := sql.Open("dqlite", "app")
//
// To run a node within the program, use package app, or New:
//
//	node, err := dqlite.New(dqlite.BootstrapID, "10.0.0.1:9001", "/var/lib/app")
//	err = node.Start()
//
// A new program can open a URL instead, with package quorate: sql.Open("quorate", "dqlite://10.0.0.1:9001/app").
//
// The package differs from go-dqlite on purpose:
//
//   - driver.ErrBadConn, which makes database/sql retry a statement, is reported only if nothing of the statement, and
//     of its transaction, was applied.
//   - In every error, including a DriverError, errors.As finds a *quorate.Error whose Outcome says whether the
//     statement may have been applied.
//   - A wrong number of parameters is an error.
//   - A statement or a transaction that is blocked by another transaction's lock waits for up to `busy_timeout` (5 s).
package dqlite

import (
	"context"
	"net"

	"github.com/quorate/quorate/bindings/go/internal/capi"
	"github.com/quorate/quorate/bindings/go/internal/cluster"
	"github.com/quorate/quorate/bindings/go/internal/sqldriver"
)

// The types of database/sql's driver interface.
type (
	// Conn is a connection to the leader.
	Conn = sqldriver.Conn
	// Stmt is a prepared statement of one Conn. Only one goroutine at a time may use it.
	Stmt = sqldriver.Stmt
	// Tx is a transaction.
	Tx = sqldriver.Tx
	// Rows is the result set of a query.
	Rows = sqldriver.Rows
	// Result is the result of a statement.
	Result = sqldriver.Result
)

// ErrNoAvailableLeader matches, with errors.Is, the error of a call for which no leader was found in time.
var ErrNoAvailableLeader = capi.ErrNoLeader

// ServerInfo is a server of a cluster, as the leader lists it.
type ServerInfo = capi.Node

// Role is the role of a server in its cluster.
type Role = capi.Role

// The roles of servers.
const (
	// Voter replicates the data and takes part in elections.
	Voter = capi.Voter
	// StandBy replicates the data but does not vote.
	StandBy = capi.StandBy
	// Spare neither replicates nor votes.
	Spare = capi.Spare
)

// DialFunc connects to the server at address. Several goroutines call it at once. It receives the caller's context,
// with an earlier deadline if the options set one. A dial that several calls share has its own context.
type DialFunc = func(ctx context.Context, address string) (net.Conn, error)

// LogLevel is the severity of a message.
type LogLevel = cluster.LogLevel

// The levels of messages. Nothing is logged at LogNone.
const (
	LogNone  = cluster.LogNone
	LogDebug = cluster.LogDebug
	LogInfo  = cluster.LogInfo
	LogWarn  = cluster.LogWarn
	LogError = cluster.LogError
)

// LogFunc receives the driver's log messages. Several goroutines call it at once.
type LogFunc = cluster.LogFunc
