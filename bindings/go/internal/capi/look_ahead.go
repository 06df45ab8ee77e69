package capi

// #include "shim.h"
import "C"

import (
	"time"
	"unsafe"
)

// The most that LookAhead receives.
const (
	valuesAhead = 256 * 1024
	bytesAhead  = 16 * 1024 * 1024
	timeAhead   = time.Second / 2
)

// rowsAhead are rows that follow those in the memory of a Rows.
type rowsAhead struct {
	place *rowsMemory
	count int
}

// LookAhead reports whether the values of a column fit, and whether it has seen all that are left. Its first call blocks until more
// rows have arrived.
func (r *Rows) LookAhead(column int, fits func(*Cell) bool) (all, isWhole bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed || r.memory == nil {
		return true, true
	}
	if r.verdicts == nil {
		r.verdicts = map[int]bool{}
		r.receiveAhead()
		r.hasSeenAll = r.done
	}
	// A program may ask for each row, and must get the same answer.
	if known, ok := r.verdicts[column]; ok {
		return known, r.hasSeenAll
	}
	all = true
	for _, part := range append([]rowsAhead{{r.place, r.count}}, r.ahead...) {
		cells := unsafe.Slice((*Cell)(unsafe.Pointer(part.place.native.values)), part.count*len(r.columns))
		for i := column; all && i < len(cells); i += len(r.columns) {
			all = fits(&cells[i])
		}
	}
	r.verdicts[column] = all
	return all, r.hasSeenAll
}

func (r *Rows) receiveAhead() {
	own, end := rowsAhead{r.place, r.count}, time.Now().Add(timeAhead)
	// The program keeps most of the time that it has left.
	if last, ok := r.bounds.ctx.Deadline(); ok && time.Until(last) < 4*timeAhead {
		end = time.Now().Add(time.Until(last) / 4)
	}
	for values, bytes := 0, 0; !r.done && values < valuesAhead && bytes < bytesAhead; {
		ready := r.poll(time.Until(end))
		if ready == 0 {
			break
		}
		place, err := takeMemory()
		if err != nil {
			break
		}
		r.use(rowsAhead{place, 0})
		r.memory.columns, r.memory.raw, r.memory.rows, r.memory.done = own.place.native.columns, false, 0, false
		if !C.qg_make_room(r.memory, r.memory.columns, 0) {
			giveMemory(r.place)
			break
		}
		r.receive(ready)
		r.ahead = append(r.ahead, rowsAhead{place, r.count})
		values, bytes = values+r.count*len(r.columns), bytes+int(r.memory.buffer.bytes_used)
	}
	r.use(own)
}

// poll returns how many rows receive can take without a wait. An error is left for the read that meets it again.
func (r *Rows) poll(wait time.Duration) int {
	var ready C.size_t
	if wait < time.Millisecond || C.quorate_rows_poll(r.handle, C.int64_t(wait.Milliseconds()), &ready, nil) != C.QUORATE_STATUS_OK {
		return 0
	}
	if ready > valuesAhead {
		return valuesAhead
	}
	return int(ready)
}

func (r *Rows) use(part rowsAhead) {
	r.place, r.memory, r.count = part.place, part.place.native, part.count
}

// nextAhead gives the memory back, and goes on with the rows that LookAhead has received. It reports whether there are any.
func (r *Rows) nextAhead() bool {
	if len(r.ahead) == 0 {
		return false
	}
	giveMemory(r.place)
	r.use(r.ahead[0])
	r.ahead = r.ahead[1:]
	return true
}
