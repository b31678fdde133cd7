package paxlock

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

const (
	acquireTime  = 10 * time.Second // Added to the wait. Outlasts a failover or a slow name lookup.
	releaseTime  = 5 * time.Second
	withdrawTime = 100 * time.Millisecond // After an error, a slower withdrawal continues in the background.
)

// Lock is renewed until it is released or lost.
type Lock struct {
	Token int64 // The fencing token. Send it with every write.

	client     *Client
	key, owner string
	number     atomic.Int64
	deadline   atomic.Pointer[time.Time]
	held, work context.Context
	end        context.CancelCauseFunc
	release    sync.Once
}

// Acquire waits in the lock's queue for up to wait, or until ctx is done. The caller must call Release.
func (c *Client) Acquire(ctx context.Context, key string, wait time.Duration) (*Lock, error) {
	l := &Lock{client: c, key: key, owner: rand.Text()}
	if err := l.acquire(ctx, time.Now().Add(max(wait, 0))); err != nil {
		// Only a single attempt that was refused leaves no doubt.
		if sent := l.number.Load(); sent > 1 || sent == 1 && err != ErrNotAcquired {
			withdrawal, done := context.WithCancel(context.Background())
			go func() { l.sendRelease("WITHDRAW"); done() }()
			if sleep(withdrawal, withdrawTime) && err == ErrNotAcquired {
				defer context.AfterFunc(ctx, done)()
				<-withdrawal.Done()
			}
		}
		return nil, err
	}
	// Renewal outlives ctx, because cancelled work needs the lock until it has stopped.
	held, stopRenewal := context.WithCancelCause(context.Background())
	work, stopWork := context.WithCancelCause(ctx)
	l.held, l.work = held, work
	l.end = func(cause error) { stopRenewal(cause); stopWork(context.Cause(held)) }
	go func() {
		for sleep(held, l.remaining()-c.ttl*2/3) && l.Err() == nil {
			if err := l.renew(held); err == redis.Nil {
				l.end(errGone)
			} else if err != nil {
				l.end(fmt.Errorf("%w: %w", ErrLost, err))
			}
		}
	}()
	go func() {
		for l.Err() == nil {
			sleep(held, l.remaining())
		}
	}()
	return l, nil
}

// Context derives from the context of Acquire. It is cancelled when the lock is lost or released.
func (l *Lock) Context() context.Context { return l.work }

// Err returns nil while the lock is held. Call it before a step that cannot be undone.
func (l *Lock) Err() error {
	if l.remaining() <= 0 {
		l.end(errOverdue)
	}
	return context.Cause(l.held)
}

// Release returns ErrLost if the lock was lost earlier. Further calls do nothing.
func (l *Lock) Release() (err error) {
	l.release.Do(func() {
		lost := l.Err()
		l.end(context.Canceled)
		r := l.sendRelease("TOKEN", l.Token)
		if r.value == int64(0) { // A late attempt may have acquired the lock again, with another token.
			l.sendRelease("WITHDRAW")
		}
		switch {
		case lost != nil:
			err = lost
		case r.value == int64(0) && r.attempt == 1:
			err = errGone
		case !errors.Is(r.err, ErrUnavailable): // If no node replies, the lease expires.
			err = r.err
		}
	})
	return err
}

func (l *Lock) remaining() time.Duration { return time.Until(*l.deadline.Load()) }

func (l *Lock) acquire(ctx context.Context, end time.Time) (err error) {
	ctx, cancel := context.WithDeadlineCause(ctx, end.Add(acquireTime), ErrUnavailable)
	defer cancel()
	for {
		l.Token, err = l.accept(l.send(ctx, end, "LOCK.ACQUIRE", l.client.ttl.Milliseconds()))
		// The grant may have happened at any time during the wait.
		if err == nil && l.remaining() <= l.client.ttl*2/3 {
			err = l.renew(ctx)
		}
		for err == nil && l.remaining() <= 0 { // A reply can outlast its lease.
			err = l.renew(ctx)
		}
		if err != redis.Nil {
			return err
		}
		if time.Until(end) <= 0 {
			return ErrNotAcquired
		}
	}
}

func (l *Lock) renew(ctx context.Context) error {
	_, err := l.accept(l.send(ctx, time.Time{}, "LOCK.RENEW", l.client.ttl.Milliseconds(), "TOKEN", l.Token))
	return err
}

func (l *Lock) accept(r reply) (token int64, err error) {
	grant, err := redis.NewCmdResult(r.value, r.err).Int64Slice()
	if err != nil {
		return 0, err
	}
	deadline := r.sent.Add(time.Duration(grant[1]*99/100-2) * time.Millisecond) // Allows for drift and rounding.
	l.deadline.Store(&deadline)
	return grant[0], nil
}

func (l *Lock) sendRelease(rest ...any) reply {
	ctx, cancel := context.WithTimeoutCause(context.Background(), releaseTime, ErrUnavailable)
	defer cancel()
	return l.send(ctx, time.Time{}, "LOCK.RELEASE", rest...)
}
