package quorate

import (
	"errors"
	"sort"

	"github.com/quorate/quorate/bindings/go/internal/capi"
)

// RowOutcome says whether one row of a failed ExecMany was written.
type RowOutcome int32

const (
	// RowNotWritten means that the statement of the row was not applied, and will not be.
	RowNotWritten = RowOutcome(capi.RowNotWritten)
	// RowWritten means that it was applied. With ON CONFLICT DO NOTHING, that may have changed nothing.
	RowWritten = RowOutcome(capi.RowWritten)
	// RowUnknown means that it may have been applied, or may still be applied later.
	RowUnknown = RowOutcome(capi.RowUnknown)
)

// String returns the name of the outcome.
func (o RowOutcome) String() string {
	switch o {
	case RowNotWritten:
		return "not written"
	case RowWritten:
		return "written"
	}
	return "unknown"
}

// RowRange is a range of consecutive rows with the same outcome, from First to Last. Rows are counted from 1.
type RowRange struct {
	First, Last int64
	Outcome     RowOutcome
}

// RowOutcomes holds the outcome of each row of an ExecMany that failed on Picodata, as contiguous ranges that start at
// row 1. Rows after the last range were not written.
type RowOutcomes []RowRange

// Of returns the outcome of a row, counted from 1.
func (r RowOutcomes) Of(row int64) RowOutcome {
	index := sort.Search(len(r), func(i int) bool { return r[i].Last >= row })
	if index == len(r) || r[index].First > row {
		return RowNotWritten
	}
	return r[index].Outcome
}

// Count returns how many rows of the ranges have this outcome.
func (r RowOutcomes) Count(outcome RowOutcome) (rows int64) {
	for _, one := range r {
		if one.Outcome == outcome {
			rows += one.Last - one.First + 1
		}
	}
	return rows
}

func newRowOutcomes(ranges []capi.RowRange) (all RowOutcomes) {
	for _, one := range ranges {
		all = append(all, RowRange{one.First, one.Last, RowOutcome(one.Outcome)})
	}
	return all
}

func init() {
	capi.AfterRows = afterRows
}

func afterRows(err error, written int64) error {
	err = withOutcome(err, capi.Unknown)
	var inner *Error
	if !errors.As(err, &inner) {
		return err
	}
	whole := *inner
	whole.RowOutcomes = RowOutcomes{{1, written, RowWritten}}
	if err == error(inner) {
		return &whole
	}
	return &corrected{err, &whole}
}
