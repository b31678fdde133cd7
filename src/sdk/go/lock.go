package paxlock

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

const (
	releaseTime  = 5 * time.Second
	withdrawTime = 100 * time.Millisecond // After an error, a slower withdrawal continues in the background.
)

// Options select the kind of lock. The zero value tries once for an exclusive lock.
type Options struct {
	Wait     time.Duration // How long to wait in the queue.
	Shared   bool          // Allows other shared holders.
	Limit    int           // Makes the lock a semaphore with this many permits. All clients must pass the same limit.
	Permits  int           // How many of a semaphore's permits to take. The default is 1.
	Priority int           // From 0 to 9. It counts only after [Client.EnablePriorities].
}

// Lock is a held lock, permit or leadership. It is renewed until it is released or lost.
type Lock struct {
	Token  int64            // The fencing token of the first key. Send it with every write.
	Tokens map[string]int64 // The fencing token of each key.

	requester  requester
	keys       []string
	tokens     []int64
	deadline   atomic.Pointer[time.Time]
	held, work context.Context
	end        context.CancelCauseFunc
	release    sync.Once
	logged     sync.Once
}

// Acquire waits in the lock's queue for up to wait, or until ctx is done. The caller must call Release.
func (c *Client) Acquire(ctx context.Context, key string, wait time.Duration) (*Lock, error) {
	return c.AcquireWith(ctx, Options{Wait: wait}, key)
}

// AcquireWith is like [Client.Acquire], for any kind of lock. It acquires all of the keys or none.
func (c *Client) AcquireWith(ctx context.Context, options Options, keys ...string) (*Lock, error) {
	return c.hold(ctx, keys, "", options)
}

// EnablePriorities makes the queue of key honour priorities. The cluster keeps this setting, so one call is enough.
func (c *Client) EnablePriorities(ctx context.Context, key string) error {
	ctx, cancel := context.WithTimeoutCause(ctx, requestTime, ErrUnavailable)
	defer cancel()
	s := requester{client: c, key: key}
	return s.send(ctx, request{commands: [][]any{{"LOCK.SETOPTIONS", key, "POLICY", "PRIORITY"}}}).err
}

func (c *Client) hold(ctx context.Context, keys []string, ownerPrefix string, o Options, args ...any) (*Lock, error) {
	if len(keys) == 0 {
		return nil, errors.New("paxlock: pass at least one key")
	}
	if o.Shared {
		args = append(args, "SHARED")
	}
	if o.Limit != 0 || o.Permits != 0 {
		if o.Limit == 0 || o.Shared {
			return nil, errors.New("paxlock: a semaphore needs a Limit, and cannot be Shared")
		}
		args = append(args, "PERMITS", cmp.Or(o.Permits, 1), "OF", o.Limit)
	}
	if o.Priority != 0 {
		args = append(args, "PRIORITY", o.Priority)
	}
	var random [16]byte
	rand.Read(random[:])
	id := hex.EncodeToString(random[:])
	l := &Lock{requester: requester{client: c, key: keys[0], owner: ownerPrefix + id, id: id}}
	for _, key := range keys {
		if !slices.Contains(l.keys, key) {
			l.keys = append(l.keys, key)
		}
	}
	if err := l.acquire(ctx, time.Now().Add(max(o.Wait, 0)), args); err != nil {
		// Only a single attempt that was refused leaves no doubt.
		if sent := l.requester.number.Load(); sent > 1 || sent == 1 && err != ErrNotAcquired {
			withdrawal, done := context.WithCancel(context.Background())
			go func() { l.cleanUp(l.withdrawal()); done() }()
			if sleep(withdrawal, withdrawTime) && err == ErrNotAcquired {
				defer context.AfterFunc(ctx, done)()
				<-withdrawal.Done()
			}
		}
		return nil, err
	}
	l.Token, l.Tokens = l.tokens[0], map[string]int64{}
	for index, key := range l.keys {
		l.Tokens[key] = l.tokens[index]
	}
	l.keep(ctx)
	return l, nil
}

// keep starts the renewal, which outlives ctx, because cancelled work needs the lock until it has stopped.
func (l *Lock) keep(ctx context.Context) {
	held, stopRenewal := context.WithCancelCause(context.Background())
	work, stopWork := context.WithCancelCause(ctx)
	l.held, l.work = held, work
	l.end = func(cause error) { stopRenewal(cause); stopWork(context.Cause(held)) }
	go func() {
		for sleep(held, l.remaining()-l.requester.client.ttl*2/3) && l.Err() == nil {
			if err := l.renew(held); err == redis.Nil {
				l.end(errGone)
			} else if err != nil {
				l.end(fmt.Errorf("%w: %w", ErrLost, err))
			}
		}
		l.logLoss(l.Err())
	}()
	go func() {
		for l.Err() == nil {
			sleep(held, l.remaining())
		}
	}()
}

// Context derives from the context of the acquisition. It is cancelled when the lock is lost or released.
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
		r := l.cleanUp(l.forEachKey("LOCK.RELEASE", func(index int) []any { return []any{"TOKEN", l.tokens[index]} }))
		isGone := slices.Contains(r.values, any(int64(0)))
		if isGone { // A late attempt may have acquired the lock again, with another token.
			l.cleanUp(l.withdrawal())
		}
		switch {
		case lost != nil:
			err = lost
		case isGone && r.attempt == 1:
			err = errGone
		case !errors.Is(r.err, ErrUnavailable): // If no node replies, the lease expires.
			err = r.err
		}
		l.logLoss(err)
	})
	return err
}

func (l *Lock) logLoss(err error) {
	if errors.Is(err, ErrLost) {
		l.logged.Do(func() { slog.Warn("paxlock: lost the lock", "keys", l.keys, "error", err) })
	}
}

func (l *Lock) remaining() time.Duration { return time.Until(*l.deadline.Load()) }

func (l *Lock) acquire(ctx context.Context, end time.Time, args []any) error {
	ctx, cancel := context.WithDeadlineCause(ctx, end.Add(requestTime), ErrUnavailable)
	defer cancel()
	for {
		err := l.request(ctx, end, args)
		isGranted := err == nil
		// The grant may have happened at any time during the wait.
		if isGranted && l.remaining() <= l.requester.client.ttl*2/3 {
			err = l.renew(ctx)
		}
		for err == nil && l.remaining() <= 0 { // A reply can outlast its lease.
			err = l.renew(ctx)
		}
		if err != redis.Nil {
			return err
		}
		if isGranted && len(l.keys) > 1 { // Waiting with some of the keys could cause a deadlock.
			if err := l.requester.send(ctx, l.withdrawal()).err; err != nil {
				return err
			}
		}
		if time.Until(end) <= 0 {
			return ErrNotAcquired
		}
	}
}

func (l *Lock) request(ctx context.Context, end time.Time, args []any) error {
	command := []any{"LOCK.ACQUIRE"}
	if len(l.keys) > 1 {
		command = []any{"LOCK.ACQUIREALL", len(l.keys)}
	}
	for _, key := range l.keys {
		command = append(command, key)
	}
	command = append(command, l.requester.owner, l.requester.client.ttl.Milliseconds())
	r := l.requester.send(ctx, request{commands: [][]any{append(command, args...)}, waitUntil: end})
	if err := l.accept(r); err != nil {
		return err
	}
	l.tokens = make([]int64, len(l.keys))
	for index := range l.keys {
		token := element(r.values[0], 0)
		if len(l.keys) > 1 {
			token = element(element(token, index), 1)
		}
		var err error
		if l.tokens[index], err = strconv.ParseInt(fmt.Sprint(token), 10, 64); err != nil {
			return err
		}
	}
	return nil
}

func (l *Lock) renew(ctx context.Context) error {
	return l.accept(l.requester.send(ctx, l.forEachKey("LOCK.RENEW", func(index int) []any {
		return []any{l.requester.client.ttl.Milliseconds(), "TOKEN", l.tokens[index]}
	})))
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

func (l *Lock) withdrawal() request {
	return l.forEachKey("LOCK.RELEASE", func(int) []any { return []any{"WITHDRAW"} })
}

func (l *Lock) forEachKey(command string, rest func(index int) []any) (req request) {
	for index, key := range l.keys {
		req.commands = append(req.commands, append([]any{command, key, l.requester.owner}, rest(index)...))
	}
	return req
}

func (l *Lock) cleanUp(req request) reply {
	ctx, cancel := context.WithTimeoutCause(context.Background(), releaseTime, ErrUnavailable)
	defer cancel()
	return l.requester.send(ctx, req)
}

// element returns nil unless value is a list that has this index.
func element(value any, index int) any {
	if list, _ := value.([]any); index < len(list) {
		return list[index]
	}
	return nil
}
