package capi

// #include <fcntl.h>
// static int qg_is_nonblocking(int fd) { return (fcntl(fd, F_GETFL) & O_NONBLOCK) != 0; }
import "C"

import "syscall"

// isNonblocking reports the mode of a socket. The library's sockets block on Linux, and must not on macOS.
func isNonblocking(fd int) bool { return C.qg_is_nonblocking(C.int(fd)) != 0 }

// dupCloseOnExec duplicates the descriptor of a socket. Child processes do not inherit
// the duplicate.
func dupCloseOnExec(fd int) (int, error) {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	copied, err := syscall.Dup(fd)
	if err != nil {
		return -1, err
	}
	syscall.CloseOnExec(copied)
	return copied, nil
}
