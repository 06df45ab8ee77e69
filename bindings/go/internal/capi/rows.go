package capi

// #include "shim.h"
import "C"

import (
	"bytes"
	"math"
	"runtime"
	"sync"
	"unsafe"

	"github.com/quorate/quorate/bindings/go/internal/value"
)

// The number of rows in the first request, the factor by which it grows, its limit, and the room for values and bytes
// that is allocated at first. A few rows thus arrive at once, and many in few calls.
const (
	firstRows     = 16
	growth        = 4
	mostRows      = 4096
	valuesAtFirst = 1024
	bytesAtFirst  = 64 * 1024
)

// A result of up to this many rows that has arrived can be read after its context has ended. The 8 KiB that pgx reads at once
// hold no more.
const smallResult = 1024

// Memory that is larger than this, in bytes, is not kept for later rows.
const bytesKept = 1024 * 1024

// Rows are the result set of a query. Only one goroutine at a time may use them.
type Rows struct {
	// mu is the mutex of the connection, if the rows belong to a Conn, and otherwise ownMu.
	mu     *sync.Mutex
	ownMu  sync.Mutex
	handle *C.quorate_rows
	// memory is that of place. Both are nil after the memory was given back.
	memory *C.qg_rows_buffer
	place  *rowsMemory
	*heading
	// values are allocated when a value is requested that is not read directly from its cell.
	values []value.Value
	// count is the number of rows in the memory, and row the index of the current one.
	count, row int
	// taken is the number of all rows that the library has returned.
	taken int
	// decoded reports whether values are those of the current row.
	decoded bool
	// last holds the types of the last row, after that was passed.
	last   []value.Kind
	wanted int
	done   bool
	result Result
	// tag is the command tag of raw rows, after Close.
	tag string
	err error
	// reached reports whether Next has come to the end, so that the caller looks at err.
	reached bool
	outcome Outcome
	// open is where the connection remembers handle while the rows are being read on it. It is nil for other rows.
	open **C.quorate_rows
	// started is that handle, also after it was freed.
	started *C.quorate_rows
	bounds  bounds
	// queue is left when the rows release their connection. It is nil if they only borrow one.
	queue  *queue
	warn   func(string)
	closed bool
	// guarded reports whether there is a finalizer, because removing one has a cost.
	guarded bool
	// These are for LookAhead.
	ahead      []rowsAhead
	verdicts   map[int]bool
	hasSeenAll bool
}

// rowsMemory is the memory that the library fills with rows. It is reused for later ones.
type rowsMemory struct {
	native *C.qg_rows_buffer
	// head is the data from which heading was read. The next rows often have the same columns.
	head    []byte
	heading *heading
	// tag is the last command tag, which the next rows often have too.
	tag string
	// params has room for the parameters of most statements, so that they need no allocation.
	params *[16]param
}

func (m *rowsMemory) address() C.uintptr_t { return address(unsafe.Pointer(m.native)) }

// heading describes columns. It is never changed.
type heading struct {
	columns []string
	// declared are the types of the columns, if the server reports them before there are rows, and types are its
	// numbers for them.
	declared []value.Kind
	types    []uint32
	// declarations are empty with dqlite, unless it runs the engine.
	declarations []Declaration
	// raw describes the columns of a raw pool.
	raw []RawColumn
}

// Declaration is the type of a column as the server reports it.
type Declaration struct {
	// Name is one such as int4 or text[].
	Name string
	// Modifier encodes a length or a precision. It is -1 if there is none.
	Modifier int32
	// OfSQLite reports whether Name is a declared type of SQLite. That of an expression is empty.
	OfSQLite bool
}

// freeBuffers holds the memory that is not in use. The last that was given back is taken first, because it is most likely
// still in the processor's cache.
var freeBuffers struct {
	sync.Mutex
	kept  [64]*rowsMemory
	count int
}

func takeMemory() (*rowsMemory, error) {
	freeBuffers.Lock()
	if freeBuffers.count > 0 {
		freeBuffers.count--
		memory := freeBuffers.kept[freeBuffers.count]
		freeBuffers.Unlock()
		return memory, nil
	}
	freeBuffers.Unlock()
	memory := C.qg_rows_buffer_new(valuesAtFirst, bytesAtFirst)
	if memory == nil {
		return nil, Errorf(KindInternal, "out of memory for rows")
	}
	return &rowsMemory{native: memory, params: new([16]param)}, nil
}

func giveMemory(memory *rowsMemory) {
	if memory.native.buffer.bytes_capacity <= bytesKept && memory.native.values_capacity <= 16*valuesAtFirst {
		freeBuffers.Lock()
		hasRoom := freeBuffers.count < len(freeBuffers.kept)
		if hasRoom {
			freeBuffers.kept[freeBuffers.count] = memory
			freeBuffers.count++
		}
		freeBuffers.Unlock()
		if hasRoom {
			return
		}
	}
	C.qg_rows_buffer_free(memory.native)
}

// startRows returns the rows of the query that begin runs. begin has already read the first of them. mu is nil if no
// one else uses their connection. If begin has run nothing, there are no rows and no error.
func startRows(b bounds, mu *sync.Mutex, queue *queue, warn func(string),
	begin func(memory *rowsMemory) C.qg_answer) (*Rows, error) {
	r := &Rows{mu: mu, bounds: b, queue: queue, warn: warn, row: -1, wanted: firstRows}
	if mu == nil {
		r.mu = &r.ownMu
	}
	memory, err := takeMemory()
	if err != nil {
		r.finish()
		return nil, err
	}
	r.memory, r.place = memory.native, memory
	answer := begin(memory)
	r.handle = (*C.quorate_rows)(answer.handle)
	if answer.status != C.QUORATE_STATUS_OK && r.handle == nil {
		err := failed(b.ctx, answer.status, answer.error)
		r.finish()
		r.recycleMemory()
		return nil, err
	}
	if answer.is_unrun {
		r.finish()
		r.recycleMemory()
		return nil, nil
	}
	r.heading, r.outcome = memory.readHeading(), Outcome(memory.native.outcome)
	r.result = Result{int64(answer.result.last_insert_id), uint64(answer.result.rows_affected)}
	r.take(answer)
	if r.handle != nil {
		r.guarded = true
		runtime.SetFinalizer(r, (*Rows).leaked)
	}
	return r, nil
}

func (m *rowsMemory) readHeading() *heading {
	head := goBytes(unsafe.Pointer(m.native.names), m.native.names_len)
	if m.heading != nil && bytes.Equal(head, m.head) {
		return m.heading
	}
	m.head = append(m.head[:0], head...)
	count := int(m.native.columns)
	h := &heading{make([]string, 0, count), make([]value.Kind, 0, count), make([]uint32, 0, count), make([]Declaration, 0, count), nil}
	const size = unsafe.Sizeof(C.qg_column{})
	for len(head) >= int(size) {
		column := *(*C.qg_column)(unsafe.Pointer(&head[0]))
		h.declared = append(h.declared, value.Kind(column.kind))
		h.types = append(h.types, uint32(column.type_number))
		h.columns = append(h.columns, string(head[size:size+uintptr(column.name_length)]))
		if m.native.raw {
			h.raw = append(h.raw, newRawColumn(h.columns[len(h.raw)], column.raw))
		}
		head = head[size+uintptr(column.name_length):]
		name := string(head[:column.type_name_length])
		h.declarations = append(h.declarations, Declaration{name, int32(column.raw.type_modifier), bool(column.is_declared)})
		head = head[column.type_name_length:]
	}
	m.heading = h
	return h
}

// take processes the result of a call that reads rows.
func (r *Rows) take(answer C.qg_answer) {
	r.handle = (*C.quorate_rows)(answer.handle)
	for answer.status == C.QUORATE_STATUS_BUFFER_TOO_SMALL {
		C.quorate_error_free(answer.error)
		if !C.qg_make_room(r.memory, r.memory.columns, r.memory.buffer.bytes_needed) {
			r.err = r.AfterRun(Errorf(KindInternal, "out of memory for a row of %d bytes", int64(r.memory.buffer.bytes_needed)))
			r.closeHandle()
			break
		}
		answer = C.qg_fetch(r.handle, r.memory, 1)
		r.handle = (*C.quorate_rows)(answer.handle)
	}
	if answer.status != C.QUORATE_STATUS_OK && r.err == nil {
		r.err = failed(r.bounds.ctx, answer.status, answer.error)
	}
	r.count = int(r.memory.rows)
	r.taken += r.count
	if r.handle == nil {
		r.done = true
		r.finish()
	}
}

// Columns returns the names of the columns. The slice must not be changed: later rows may have the same one.
func (r *Rows) Columns() []string { return r.columns }

// Result returns the result of a statement that returns no rows. It is zero for one that returns rows.
func (r *Rows) Result() Result { return r.result }

// Next advances to the next row, and blocks until it has arrived. It returns false if there are no more rows or an
// error occurred, which Err returns.
func (r *Rows) Next() bool {
	r.decoded = false
	if r.row+1 < r.count {
		r.row++
		return true
	}
	return r.fetch()
}

// fetch advances to the first row after those in the memory.
func (r *Rows) fetch() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed || r.memory == nil {
		return false
	}
	if r.row >= 0 && r.row < r.count {
		r.keepKinds()
	}
	r.row++
	for r.row >= r.count {
		r.row, r.count = 0, 0
		if r.nextAhead() {
			continue
		}
		r.memory.rows = 0
		if r.done {
			r.reached = true
			return false
		}
		r.receive(math.MaxInt)
	}
	r.decoded = false
	return true
}

// receive fills the memory, which has no rows, with at most so many, or ends the rows.
func (r *Rows) receive(most int) {
	// The library checks its bounds only when it has to wait, which may not happen if the rows arrive faster than
	// they are read.
	if err := r.bounds.ctx.Err(); err != nil && r.taken <= smallResult {
		fireIfCancelled(r.bounds.handle())
	} else if err != nil {
		r.err = endedReading(err)
	}
	if r.err == nil {
		r.err = r.resume()
	}
	if r.err != nil {
		r.closeHandle()
		r.done = true
		r.finish()
		return
	}
	if r.wanted < mostRows {
		r.wanted *= growth
	}
	if most > r.wanted {
		most = r.wanted
	}
	r.take(C.qg_fetch(r.handle, r.memory, C.size_t(most)))
}

// resume receives more of rows that were set aside, if all others were read.
func (r *Rows) resume() error {
	if r.open == nil || *r.open == r.started || !C.quorate_rows_needs_connection(r.handle) {
		return nil
	}
	r.bounds.renew()
	if *r.open != nil {
		if err := setAside(r.open, &r.bounds); err != nil {
			return err
		}
	}
	var hasEnded C.bool
	var native *C.quorate_error
	status := C.quorate_rows_read_ahead(r.handle, 1, r.bounds.timeout, r.bounds.handle(), &hasEnded, &native)
	if err := failed(r.bounds.ctx, status, native); bool(C.quorate_rows_needs_connection(r.handle)) {
		return err
	}
	// An error comes again behind the rows that have arrived before it.
	return nil
}

// decode reads the current row from the memory that the library has filled.
func (r *Rows) decode() {
	r.decoded = true
	for i := range r.columns {
		r.decodeColumn(i)
	}
}

func (r *Rows) decodeColumn(column int) *value.Value {
	if r.values == nil {
		r.values = make([]value.Value, len(r.columns))
		for i, number := range r.types {
			r.values[i].Type = number
		}
	}
	v := &r.values[column]
	r.Cells()[column].decode(v)
	return v
}

// Cells returns the current row in the library's layout. The cells are valid until the next call of Next or Close.
func (r *Rows) Cells() []Cell {
	columns := len(r.columns)
	all := unsafe.Slice((*Cell)(unsafe.Pointer(r.memory.values)), r.count*columns)
	return all[r.row*columns : (r.row+1)*columns]
}

// Cell returns one cell of the current row.
func (r *Rows) Cell(column int) *Cell { return &r.Cells()[column] }

// Values returns the current row. The values, and the bytes in them, are valid until the next call of Next or Close.
func (r *Rows) Values() []value.Value {
	if !r.decoded && r.row >= 0 && r.row < r.count {
		r.decode()
	}
	return r.values
}

// Value returns the value of one column in the current row. It is valid as long as Values.
func (r *Rows) Value(column int) *value.Value {
	if r.decoded {
		return &r.values[column]
	}
	return r.decodeColumn(column)
}

// Type returns the server's number for the type of a column, or 0 if the server reports none.
func (r *Rows) Type(column int) uint32 { return r.types[column] }

// Declaration returns the type of a column for which Type is not 0.
func (r *Rows) Declaration(column int) Declaration { return r.declarations[column] }

// Declared returns the types of the columns, if the server reports them before there are rows, and otherwise Null.
func (r *Rows) Declared() []value.Kind { return r.declared }

// Kinds returns the types of the current row, of the next row if Next has not been called yet, or of the last row
// after the end. It returns nil if no row has been received.
func (r *Rows) Kinds() []value.Kind {
	r.mu.Lock()
	defer r.mu.Unlock()
	row := r.row
	if row < 0 {
		row = 0
	}
	if r.memory == nil || row >= r.count {
		return r.last
	}
	return r.kindsOf(row)
}

func (r *Rows) kindsOf(row int) []value.Kind {
	columns := len(r.columns)
	all := unsafe.Slice((*Cell)(unsafe.Pointer(r.memory.values)), r.count*columns)
	kinds := make([]value.Kind, columns)
	for i := range kinds {
		kinds[i] = all[row*columns+i].Kind()
	}
	return kinds
}

// keepKinds stores the types of the current row, for calls of Kinds after the end.
func (r *Rows) keepKinds() {
	columns := len(r.columns)
	if r.last == nil {
		r.last = make([]value.Kind, columns)
	}
	for i := range r.last {
		r.last[i] = r.Cells()[i].Kind()
	}
}

// Err returns the error that ended the rows early.
func (r *Rows) Err() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.err
}

// Close ends the reading, whether or not all rows were read, and releases the connection. It returns the error that
// ends the rows, unless Next has reached it: the statement may fail after its last row. It may be called more than once.
func (r *Rows) Close() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return nil
	}
	r.closed = true
	var err error
	// An error of a query that only LookAhead has met is about rows that the program does not want.
	if !r.reached && (len(r.ahead) == 0 || r.outcome != Rejected) {
		err = r.err
	}
	if r.handle != nil {
		var native *C.quorate_error
		status := C.quorate_rows_close(r.handle, &native)
		err = failed(r.bounds.ctx, status, native)
	}
	r.keepTag()
	r.closeHandle()
	r.finish()
	r.recycleMemory()
	return err
}

func (r *Rows) closeHandle() {
	if r.handle != nil {
		C.quorate_rows_free(r.handle)
		r.handle = nil
	}
}

// finish releases the connection and the context.
func (r *Rows) finish() {
	r.bounds.release()
	r.forget()
	if r.guarded {
		r.guarded = false
		runtime.SetFinalizer(r, nil)
	}
	if queue := r.queue; queue != nil {
		r.queue = nil
		queue.leave()
	}
}

// forget tells the connection that the rows are no longer being read on it.
func (r *Rows) forget() {
	if open := r.open; open != nil {
		r.open = nil
		if *open == r.started {
			*open = nil
		}
	}
}

// AfterRun returns an error that arose in the use of the rows, with the outcome of their statement.
func (r *Rows) AfterRun(err error) error { return WithOutcome(err, r.outcome) }

func (r *Rows) recycleMemory() {
	for _, part := range r.ahead {
		giveMemory(part.place)
	}
	r.ahead = nil
	if r.memory != nil {
		giveMemory(r.place)
		r.memory, r.place, r.count = nil, nil, 0
	}
	r.done = true
}

// leaked closes rows that the program did not close.
func (r *Rows) leaked() {
	r.warn("rows were dropped without Close; their connection was in use until now")
	_ = r.Close()
}
