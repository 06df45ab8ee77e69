package capi

// #include "shim.h"
// quorate_status qg_config_set_tls_verifier(const quorate_config *config, uintptr_t handle, quorate_error **error);
import "C"

import (
	"runtime/cgo"
	"unsafe"
)

//export quorateGoVerify
func quorateGoVerify(handle C.uintptr_t, certificates *C.quorate_bytes, count C.size_t) (accepted C.int32_t) {
	accepts := cgo.Handle(handle).Value().(func([][]byte) bool)
	var chain [][]byte
	for _, certificate := range unsafe.Slice(certificates, int(count)) {
		chain = append(chain, []byte(bytesText(certificate)))
	}
	guard("the certificate verifier", func() {
		if accepts(chain) {
			accepted = 1
		}
	})
	return accepted
}

// SetTLSVerifier sets a function that has to accept the certificates of each server. It gets them in DER, the server's own
// first. Several goroutines call it at once.
func (c *Config) SetTLSVerifier(accepts func(chain [][]byte) bool) error {
	return c.setFunction(accepts, func(handle C.uintptr_t, native **C.quorate_error) C.quorate_status {
		return C.qg_config_set_tls_verifier(c.handle, handle, native)
	})
}

// SetTLSIdentity sets the client's certificates and its key, both in PEM.
func (c *Config) SetTLSIdentity(chain, key string) error {
	return call(unbounded, c, func(native **C.quorate_error) C.quorate_status {
		return C.quorate_config_set_tls_identity(c.handle, stringData(chain), C.size_t(len(chain)), stringData(key),
			C.size_t(len(key)), native)
	})
}
