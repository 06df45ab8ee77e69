//go:build !apps

package main

// apps does nothing: go-dqlite's package app needs the header of a recent libdqlite.
func apps() {}
