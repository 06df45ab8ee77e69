// Package retry retries whole transactions.
package retry

import (
	"context"
	"errors"
	"time"

	"github.com/quorate/quorate/bindings/go/internal/capi"
)

// timeout is the time limit for all attempts if the context has no deadline.
const timeout = 30 * time.Second

// Run calls attempt until it succeeds, returns an error that is not retryable, or ctx ends. It returns the error of
// the last attempt, or of the one before if the deadline cut the last one short. The library decides what is
// retryable, and how long the pauses are.
func Run(ctx context.Context, isRetryable func(error) bool, attempt func(ctx context.Context) error) error {
	if _, limited := ctx.Deadline(); !limited {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	var previous error
	for retries := uint32(0); ; retries++ {
		err := attempt(ctx)
		if err == nil || !isRetryable(err) {
			return err
		}
		if previous != nil && errors.Is(err, context.DeadlineExceeded) && isOver(ctx) {
			return previous
		}
		previous = err
		timer := time.NewTimer(capi.RetryPause(retries))
		select {
		case <-ctx.Done():
			timer.Stop()
			return err
		case <-timer.C:
		}
	}
}

// isOver reports whether the deadline has passed. The context's timer may not have fired yet.
func isOver(ctx context.Context) bool {
	deadline, _ := ctx.Deadline()
	return !time.Now().Before(deadline)
}
