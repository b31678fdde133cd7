package paxlock

import (
	"context"
	"sync/atomic"
	"time"
)

const pace = 40 * time.Millisecond

var isPaced atomic.Bool

// afterFunc is time.AfterFunc for timers that are usually stopped. Each new earliest timer wakes another thread, so
// it keeps an even earlier one running.
func afterFunc(d time.Duration, f func()) *time.Timer {
	if !isPaced.Swap(true) {
		time.AfterFunc(pace, func() { isPaced.Store(false) })
	}
	return time.AfterFunc(d, f)
}

// sleep returns false as soon as ctx is done.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}
