package tests

import (
	"database/sql"

	_ "github.com/jackc/pgx/v5/stdlib"
	_ "github.com/mattn/go-sqlite3"
	"github.com/quorate/quorate/bindings/go/quorate"
	"xorm.io/xorm/dialects"
)

// xorm chooses its dialect by the name of the driver.
func init() {
	sql.Register("postgres", quorate.Driver{})
	dialects.RegisterDriver("quorate", dialects.QueryDriver("sqlite3"))
}
