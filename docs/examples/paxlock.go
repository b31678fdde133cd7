// Package paxlock provides a fair, renewed, exclusive Paxlock lock. Copy this file into your project.
//
// Needs Go 1.26 and go-redis 9.24. MIT licence. docs/writing-a-client.md explains the rules.
package paxlock

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	mathrand "math/rand/v2"
	"regexp"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

var (
	ErrNotAcquired = errors.New("paxlock: the lock did not become free in time")
	ErrLost        = errors.New("paxlock: the lock was lost")
	ErrUnavailable = errors.New("paxlock: no node could serve the request in time")

	errGone    = fmt.Errorf("%w: it was broken or has expired", ErrLost)
	errOverdue = fmt.Errorf("%w: the lease could not be renewed in time", ErrLost)
	temporary  = regexp.MustCompile(`^(TRYAGAIN|CLUSTERDOWN|UNKNOWN|MISCONF|STALE|ERR max number|QUOTA .* come back) `)
)

const (
	retryTime   = 5 * time.Second // Outlasts a failover.
	longestWait = 24 * time.Hour  // A longer wait takes several requests.
)

// Client connects to one cluster. It is safe for concurrent use.
type Client struct {
	nodes        []*redis.Client
	current      atomic.Int32
	ttl, timeout time.Duration
}

// New returns a client whose locks have a lease of ttl. It connects on the first request.
func New(ttl time.Duration, urls ...string) (*Client, error) {
	if len(urls) == 0 || ttl < time.Second {
		return nil, errors.New("paxlock: pass a ttl of at least 1 second, and a redis:// URL")
	}
	// The timeout leaves a renewal time to try three nodes.
	c := &Client{ttl: ttl, timeout: min(2*time.Second, ttl/5)}
	for _, url := range urls {
		o, err := redis.ParseURL(url)
		if err != nil {
			c.Close()
			return nil, err
		}
		o.Protocol, o.MaxRetries, o.DialerRetries = 2, -1, 1
		o.DialTimeout, o.ReadTimeout, o.ContextTimeoutEnabled = c.timeout, -1, true
		// Waiting requests must not use up the connections that renewals need.
		o.PoolSize, o.MaxIdleConns = 1<<16, 16
		// A session keeps the queue position if its connection closes.
		o.OnConnect = func(ctx context.Context, cn *redis.Conn) error { return cn.Do(ctx, "LOCK.SESSION").Err() }
		c.nodes = append(c.nodes, redis.NewClient(o))
		// A failover to another database or tenant would find the lock free.
		if first := c.nodes[0].Options(); o.Username != first.Username || o.DB != first.DB {
			c.Close()
			return nil, errors.New("paxlock: all URLs must have the same user and database")
		}
	}
	return c, nil
}

// Close closes the connections. Release all locks first.
func (c *Client) Close() {
	for _, node := range c.nodes {
		node.Close()
	}
}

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
		if err != ErrNotAcquired {
			l.sendRelease("WITHDRAW")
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
		switch r := l.sendRelease("TOKEN", l.Token); {
		case lost != nil:
			err = lost
		case r.value == int64(0) && !r.retried:
			err = errGone
		case !errors.Is(r.err, ErrUnavailable): // If no node replies, the lease expires.
			err = r.err
		}
	})
	return err
}

func (l *Lock) remaining() time.Duration { return time.Until(*l.deadline.Load()) }

func (l *Lock) acquire(ctx context.Context, end time.Time) (err error) {
	ctx, cancel := context.WithDeadlineCause(ctx, end.Add(retryTime), ErrUnavailable)
	defer cancel()
	for {
		l.Token, err = l.accept(l.send(ctx, end, "LOCK.ACQUIRE", l.client.ttl.Milliseconds()))
		// The grant may have happened at any time during the wait.
		if err == nil && l.remaining() <= l.client.ttl*2/3 {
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
	ctx, cancel := context.WithTimeoutCause(context.Background(), retryTime, ErrUnavailable)
	defer cancel()
	return l.send(ctx, time.Time{}, "LOCK.RELEASE", rest...)
}

type reply struct {
	value   any
	err     error
	sent    time.Time
	retried bool
}

// send tries the nodes in turn until one replies or ctx is done.
func (l *Lock) send(ctx context.Context, waitUntil time.Time, command string, rest ...any) reply {
	c, node := l.client, l.client.current.Load()
	id := l.owner
	if len(c.nodes) > 1 {
		id = "failover/" + id // Redlock ports, which do not share their locks, reject IDs with this prefix.
	}
	for attempt := 1; ; attempt++ {
		args := append([]any{command, l.key, l.owner}, rest...)
		args = append(args, "SEQ", id, l.number.Add(1))
		sent := time.Now()
		value, err := c.call(ctx, c.nodes[node], min(waitUntil.Sub(sent), longestWait), args...)
		if !isTemporary(err) {
			return reply{value, err, sent, attempt > 1}
		}
		if ctx.Err() == nil {
			node = (node + 1) % int32(len(c.nodes))
			c.current.Store(node)
		}
		if !sleep(ctx, mathrand.N(time.Duration(min(20*attempt, 250))*time.Millisecond)) {
			return reply{err: fmt.Errorf("%w (%s %s: %v)", context.Cause(ctx), command, l.key, err)}
		}
	}
}

// call probes the node during a wait, because a frozen node keeps its connections open.
func (c *Client) call(ctx context.Context, node *redis.Client, wait time.Duration, args ...any) (any, error) {
	var probe <-chan time.Time
	if wait > 0 {
		args, probe = append(args, "WAIT", wait.Milliseconds()+1), time.Tick(c.timeout/2)
	}
	done := make(chan *redis.Cmd, 1)
	go func() {
		ctx, cancel := context.WithTimeout(ctx, max(wait, 0)+c.timeout)
		defer cancel()
		done <- node.Do(ctx, args...)
	}()
	for {
		select {
		case cmd := <-done:
			return cmd.Result()
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-probe:
			if _, err := c.call(ctx, node, 0, "LOCK.TOKEN", args[1]); isTemporary(err) {
				return nil, err
			}
		}
	}
}

func isTemporary(err error) bool {
	var fromServer redis.Error
	if errors.As(err, &fromServer) {
		return temporary.MatchString(fromServer.Error())
	}
	return err != nil && !errors.Is(err, redis.ErrClosed)
}

// sleep returns false as soon as ctx is done.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}
