// Package roles has the types of package app that need no node. go-dqlite's app cannot be built without the header of a new
// libdqlite, so the test puts that package's file of the same name here when it builds with go-dqlite.
package roles

import "github.com/canonical/go-dqlite/v3/app"

type (
	RolesChanges = app.RolesChanges
	RolesConfig  = app.RolesConfig
)
