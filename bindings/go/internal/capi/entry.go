package capi

// #include "entry.h"
import "C"

import (
	"log"
	"syscall"
)

// This runs before the init functions of the packages that can open a pool: see entry.c.
func init() {
	if code := C.qg_begin_relay(); code != 0 {
		log.Printf("quorate: a pool cannot be used before main, since no thread could be started: %v", syscall.Errno(code))
		return
	}
	go func() {
		for next := C.qg_next_callback(); next != nil; next = C.qg_next_callback() {
			go func(callback *C.qg_callback) { C.qg_run_callback(callback) }(next)
		}
	}()
}

//export quorateGoAwaitInit
func quorateGoAwaitInit() {}
