package paxlock

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

const releaseTime = 5 * time.Second

// Lock is a held lock, permit or leadership. It is renewed until it is released or lost.
type Lock struct {
	Token  int64            // The fencing token of the first key. Send it with every write.
	Tokens map[string]int64 // The fencing token of each key.

	requester               requester
	claim                   *claim
	keys                    []string
	tokens                  []int64
	isShared                bool
	deadline                atomic.Pointer[time.Time]
	holdUntil               time.Time
	held, work              context.Context
	stopRenewal, stopWork   context.CancelCauseFunc
	revoked, finished       chan struct{}
	wantsRevocation         atomic.Bool
	release, revoke, logged sync.Once

	mutex                   sync.Mutex  // Guards the start and end of the hold, and the fields below.
	timer                   *time.Timer // Calls tick. It is nil before the grant and after finish.
	isListening, isRenewing bool
}

// Context derives from the context of the acquisition. It is cancelled when the lock is lost or released.
func (l *Lock) Context() context.Context { return workContext{l.work, l} }

// workContext reads the clock, because the lock's timer runs late after a pause or in a saturated process.
type workContext struct {
	context.Context
	lock *Lock
}

func (c workContext) Done() <-chan struct{} {
	c.lock.Err()
	return c.Context.Done()
}

func (c workContext) Err() error {
	c.lock.Err()
	return c.Context.Err()
}

// Err returns nil while the lock is held. Call it before a step that cannot be undone.
func (l *Lock) Err() error {
	if l.remaining() <= 0 {
		l.end(errOverdue)
	} else if time.Until(l.holdUntil) <= 0 {
		l.end(errMaxHold)
	}
	return context.Cause(l.held)
}

// Revoked returns a channel that is closed when LOCK.REVOKE asks the holder to release the lock. The lock stays held.
func (l *Lock) Revoked() <-chan struct{} {
	if !l.wantsRevocation.Swap(true) && l.isShared {
		l.mutex.Lock()
		defer l.mutex.Unlock()
		if l.isListening {
			l.requester.client.events.add(l) // The first inspection could not see a revocation.
		}
	}
	return l.revoked
}

// Release returns ErrLost if the lock was lost earlier. Further calls do nothing.
func (l *Lock) Release() (err error) {
	l.release.Do(func() {
		defer l.finish()
		l.Err()
		l.end(context.Canceled)
		r := l.cleanUp(l.forEachKey("LOCK.RELEASE", func(index int) []any { return []any{"TOKEN", l.tokens[index]} }))
		isGone := slices.Contains(r.values, any(int64(0)))
		// After a 0, a late attempt may have acquired the lock again, with another token.
		if isGone && l.cleanUp(l.withdrawal()).err == nil || !isGone && r.err == nil {
			l.claim.confirm()
		}
		switch cause := context.Cause(l.held); {
		case cause != context.Canceled:
			err = cause
		case isGone && r.attempt == 1:
			err = errGone
		case !errors.Is(r.err, ErrUnavailable): // If no node replies, the lease expires.
			err = r.err
		}
		if errors.Is(err, ErrLost) {
			l.logLoss(err)
		}
	})
	return err
}

// keep starts the hold, unless Close came first. The renewal outlives ctx, because cancelled work needs the lock until
// it has stopped.
func (l *Lock) keep(ctx context.Context, maxHold time.Duration) bool {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	if l.requester.client.open.Err() != nil {
		return false
	}
	l.Token, l.Tokens = l.tokens[0], map[string]int64{}
	for index, key := range l.keys {
		l.Tokens[key] = l.tokens[index]
	}
	l.work, l.stopWork = context.WithCancelCause(ctx)
	l.holdUntil = time.Now().Add(min(maxHold, forever))
	l.timer = afterFunc(min(listenDelay, maxHold, l.remaining()), l.tick)
	return true
}

// tick starts whatever is due, and sets the timer again. It never blocks, so that a loss is reported in time.
func (l *Lock) tick() {
	if l.Err() != nil && l.remaining() <= 0 {
		l.finish()
	}
	l.mutex.Lock()
	defer l.mutex.Unlock()
	if l.timer == nil {
		return
	}
	next := l.remaining()
	if l.held.Err() == nil {
		if !l.isListening {
			l.isListening = true
			l.requester.client.events.add(l)
		}
		if due := l.untilRenewal(); due > 0 {
			next = due
		} else if !l.isRenewing {
			l.isRenewing = true
			go l.keepAlive()
		}
		next = min(next, time.Until(l.holdUntil))
	}
	l.timer.Reset(next)
}

func (l *Lock) keepAlive() {
	if err := l.renew(l.held, time.Now().Add(forever)); err == redis.Nil {
		l.end(errGone)
	} else if err != nil {
		l.end(fmt.Errorf("%w: %w", ErrLost, err))
	}
	l.mutex.Lock()
	l.isRenewing = false
	l.mutex.Unlock()
	l.tick()
}

// end stops the renewal and the work. Only its first call counts.
func (l *Lock) end(cause error) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	if l.held.Err() != nil {
		return
	}
	l.claim.end()
	l.stopRenewal(cause)
	if l.isListening {
		l.isListening = false
		l.requester.client.events.remove(l)
	}
	if l.work != nil {
		if l.stopWork(cause); cause != context.Canceled {
			go l.logLoss(cause)
		}
	}
}

// finish records that Close need not wait for the lock.
func (l *Lock) finish() {
	l.mutex.Lock()
	if l.timer != nil {
		l.timer.Stop()
		l.timer = nil
	}
	l.mutex.Unlock()
	l.requester.client.unregister(l)
}

func (l *Lock) logLoss(err error) {
	l.logged.Do(func() { slog.Warn("paxlock: lost the lock", "keys", l.keys, "error", err) })
}

func (l *Lock) remaining() time.Duration { return time.Until(*l.deadline.Load()) }

func (l *Lock) untilRenewal() time.Duration { return l.remaining() - l.requester.ttl/3*2 }

func (l *Lock) renew(ctx context.Context, limit time.Time, args ...any) error {
	commands := l.forEachKey("LOCK.RENEW", func(index int) []any {
		return append([]any{l.requester.ttl.Milliseconds(), "TOKEN", l.tokens[index]}, args...)
	})
	return l.accept(l.requester.send(ctx, request{commands: commands, limit: limit}))
}

func (l *Lock) accept(r reply) error {
	if r.err != nil {
		return r.err
	}
	shortest := int64(math.MaxInt64)
	for _, grant := range r.values {
		remaining, _ := element(grant, 1).(int64)
		shortest = min(shortest, remaining)
	}
	deadline := r.sent.Add(time.Duration(shortest*99/100-2) * time.Millisecond) // Allows for drift and rounding.
	l.deadline.Store(&deadline)
	return nil
}

func (l *Lock) withdrawal() [][]any {
	return l.forEachKey("LOCK.RELEASE", func(int) []any { return []any{"WITHDRAW"} })
}

func (l *Lock) forEachKey(command string, rest func(index int) []any) (commands [][]any) {
	for index, key := range l.keys {
		commands = append(commands, append([]any{command, key, l.requester.owner}, rest(index)...))
	}
	return commands
}

func (l *Lock) cleanUp(commands [][]any) reply {
	return l.requester.send(context.Background(), request{commands: commands, limit: time.Now().Add(releaseTime)})
}
