// Package retry retries whole transactions.
package retry

import (
	"context"
	"time"

	"github.com/quorate/quorate/bindings/go/internal/capi"
)

// timeout is the time limit for all attempts if the context has no deadline.
const timeout = 30 * time.Second

// Run calls attempt until it succeeds, returns an error that is not retryable, or ctx ends. It returns the error of
// the last attempt. The library decides what is retryable, and how long the pauses are.
func Run(ctx context.Context, isRetryable func(error) bool, attempt func(ctx context.Context) error) error {
	if _, limited := ctx.Deadline(); !limited {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	for retries := uint32(0); ; retries++ {
		err := attempt(ctx)
		if err == nil || !isRetryable(err) {
			return err
		}
		timer := time.NewTimer(capi.RetryPause(retries))
		select {
		case <-ctx.Done():
			timer.Stop()
			return err
		case <-timer.C:
		}
	}
}
