package capi

// #include "shim.h"
import "C"

// What has become of one of many rows.
const (
	RowNotWritten = int32(C.QUORATE_ROW_OUTCOME_NOT_WRITTEN)
	RowWritten    = int32(C.QUORATE_ROW_OUTCOME_WRITTEN)
	RowUnknown    = int32(C.QUORATE_ROW_OUTCOME_UNKNOWN)
)

// RowRange is consecutive rows with the same outcome.
type RowRange struct {
	First, Last int64
	Outcome     int32
}

// AfterRows returns err as the error of a call that has written its first rows for good, and no others. It is set like
// Publish.
var AfterRows = func(err error, _ int64) error { return err }

func rowRanges(native *C.quorate_error) (ranges []RowRange) {
	for index := C.size_t(0); index < C.quorate_error_row_ranges(native); index++ {
		var first, last C.uint64_t
		outcome := C.quorate_error_row_range(native, index, &first, &last)
		ranges = append(ranges, RowRange{int64(first), int64(last), int32(outcome)})
	}
	return ranges
}
