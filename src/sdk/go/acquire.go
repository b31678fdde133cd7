package paxlock

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
)

const withdrawTime = 100 * time.Millisecond // After an error, a slower withdrawal continues in the background.

// Options select the kind of lock. The zero value tries once for an exclusive lock.
type Options struct {
	Wait     time.Duration // How long to wait in the queue.
	Shared   bool          // Allows other shared holders.
	Limit    int           // Makes the lock a semaphore with this many permits. See also [Client.SetLimit].
	Permits  int           // How many of a semaphore's permits to take. The default is 1.
	Priority int           // From 0 to 9. It counts only after [Client.EnablePriorities].
	TTL      time.Duration // Replaces the client's lease. It must be at least 1 second.
	MaxHold  time.Duration // After this time, renewal stops and the lock counts as lost.
	Owner    string        // Names the task that takes several locks, so that a deadlock fails with [ErrDeadlock].
}

// Acquire waits in the lock's queue for up to wait, or until ctx is done. The caller must call Release.
func (c *Client) Acquire(ctx context.Context, key string, wait time.Duration) (*Lock, error) {
	return c.AcquireWith(ctx, Options{Wait: wait}, key)
}

// AcquireWith is like [Client.Acquire], for any kind of lock. It acquires all of the keys or none.
func (c *Client) AcquireWith(ctx context.Context, options Options, keys ...string) (*Lock, error) {
	return c.hold(ctx, keys, "", options)
}

// acquisition is the state of a lock until it is granted.
type acquisition struct {
	*Lock
	line             lineName
	command          []any
	waitUntil, limit time.Time
	refusals         int64
}

func (c *Client) hold(ctx context.Context, keys []string, ownerPrefix string, o Options, args ...any) (*Lock, error) {
	o.TTL = cmp.Or(o.TTL, c.ttl)
	switch isSemaphore := o.Limit != 0 || o.Permits != 0; {
	case c.open.Err() != nil:
		return nil, ErrClosed
	case len(keys) == 0:
		return nil, errors.New("paxlock: pass at least one key")
	case o.TTL < time.Second || o.MaxHold < 0:
		return nil, errors.New("paxlock: TTL must be at least 1 second, and MaxHold must not be negative")
	case isSemaphore && (o.Limit == 0 || o.Shared):
		return nil, errors.New("paxlock: a semaphore needs a Limit, and cannot be Shared")
	case isSemaphore:
		args = append(args, "PERMITS", cmp.Or(o.Permits, 1), "OF", o.Limit)
	case o.Shared:
		args = append(args, "SHARED")
	}
	if o.Priority != 0 {
		args = append(args, "PRIORITY", o.Priority)
	}
	a, err := c.newAcquisition(keys, ownerPrefix, o, args)
	if err != nil {
		return nil, err
	}
	if !c.register(a.Lock) {
		err = ErrClosed
	} else if err = a.acquire(ctx); err == nil && !a.keep(ctx, cmp.Or(o.MaxHold, forever)) {
		err = ErrClosed
	}
	if err == nil {
		return a.Lock, nil
	}
	a.giveUp(ctx, err)
	if matches(deadlock, err) {
		err = fmt.Errorf("%w: %w", ErrDeadlock, err)
	}
	return nil, err
}

func (c *Client) newAcquisition(keys []string, ownerPrefix string, o Options, args []any) (a *acquisition, err error) {
	id := randomID()
	l := &Lock{
		requester: requester{client: c, key: keys[0], owner: ownerPrefix + id, id: id, ttl: o.TTL},
		isShared:  o.Shared || o.Limit != 0,
		revoked:   make(chan struct{}),
		finished:  make(chan struct{}),
	}
	for _, key := range keys {
		if !slices.Contains(l.keys, key) {
			l.keys = append(l.keys, key)
		}
	}
	a = &acquisition{Lock: l, line: lineName{keys: strings.Join(l.keys, "\x00"), priority: o.Priority}}
	if o.Owner != "" {
		if l.claim, err = c.owners.claim(o.Owner, l.keys); err != nil {
			return nil, err
		}
		if l.requester.owner = o.Owner + ":" + l.claim.suffix; l.claim.isNested {
			a.line.owner = o.Owner // The cluster must see this request to find a deadlock.
		}
	}
	l.held, l.stopRenewal = context.WithCancelCause(context.Background())
	a.waitUntil = time.Now().Add(min(max(o.Wait, 0), forever))
	a.limit = a.waitUntil.Add(requestTime)
	a.command = []any{"LOCK.ACQUIRE"}
	if len(l.keys) > 1 {
		a.command = []any{"LOCK.ACQUIREALL", len(l.keys)}
	}
	for _, key := range l.keys {
		a.command = append(a.command, key)
	}
	a.command = append(append(a.command, l.requester.owner, o.TTL.Milliseconds()), args...)
	return a, nil
}

func (a *acquisition) acquire(ctx context.Context) error {
	for {
		err := a.queue(ctx)
		isGranted := err == nil
		// The grant may have happened at any time during the wait.
		if isGranted && a.untilRenewal() <= 0 {
			err = a.renew(ctx, a.limit)
		}
		for err == nil && a.remaining() <= 0 { // A reply can outlast its lease.
			err = a.renew(ctx, a.limit)
		}
		if err != redis.Nil {
			return err
		}
		if isGranted && len(a.keys) > 1 { // Waiting with some of the keys could cause a deadlock.
			if err := a.requester.send(ctx, request{commands: a.withdrawal(), limit: a.limit}).err; err != nil {
				return err
			}
		}
		if time.Until(a.waitUntil) <= 0 {
			return ErrNotAcquired
		}
	}
}

// queue waits in the client until a connection is free, and then in the cluster.
func (a *acquisition) queue(ctx context.Context) error {
	if c := a.requester.client; time.Until(a.waitUntil) > 0 {
		w := c.lines.join(a.line)
		defer c.lines.leave(w)
		for ctx.Err() == nil && c.open.Err() == nil && time.Until(a.waitUntil) > 0 {
			isAdmitted, interval := c.lines.turn(w)
			if isAdmitted {
				break
			}
			if interval < forever {
				if err := a.request(ctx, time.Time{}); err != redis.Nil {
					return err
				}
			}
			select {
			case <-ctx.Done():
			case <-c.open.Done():
			case <-w.wake:
			case <-time.After(min(interval, time.Until(a.waitUntil))):
			}
		}
	}
	return a.request(ctx, a.waitUntil)
}

func (a *acquisition) request(ctx context.Context, waitUntil time.Time) (err error) {
	r := a.requester.send(ctx, request{commands: [][]any{a.command}, limit: a.limit, waitUntil: waitUntil})
	if r.err == redis.Nil {
		a.refusals++
	}
	if err := a.accept(r); err != nil {
		return err
	}
	a.tokens = make([]int64, len(a.keys))
	for index := range a.keys {
		token := element(r.values[0], 0)
		if len(a.keys) > 1 {
			token = element(element(token, index), 1)
		}
		if a.tokens[index], err = strconv.ParseInt(fmt.Sprint(token), 10, 64); err != nil {
			return err
		}
	}
	return nil
}

// giveUp withdraws the request, unless every attempt was refused.
func (a *acquisition) giveUp(ctx context.Context, err error) {
	a.end(err)
	if a.requester.number.Load() == a.refusals {
		a.claim.confirm()
		a.finish()
		return
	}
	go func() {
		if a.cleanUp(a.withdrawal()).err == nil {
			a.claim.confirm()
		}
		a.finish()
	}()
	select {
	case <-a.finished:
	case <-time.After(withdrawTime):
	}
	if err == ErrNotAcquired { // The process may exit next.
		select {
		case <-a.finished:
		case <-ctx.Done():
		}
	}
}

func randomID() string {
	var random [16]byte
	rand.Read(random[:])
	return hex.EncodeToString(random[:])
}
