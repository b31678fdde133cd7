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
	"os"
	"regexp"
	"strings"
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

	nodeFailure    = regexp.MustCompile(`^(TRYAGAIN|CLUSTERDOWN|UNKNOWN|MISCONF|LOADING|ERR max number) `)
	repeatable     = regexp.MustCompile(`^(STALE|QUOTA .* come back) `)
	badCertificate = regexp.MustCompile(`x509: |tls: .*certificate`)
)

const (
	acquireTime  = 10 * time.Second // Added to the wait. Outlasts a failover or a slow name lookup.
	releaseTime  = 5 * time.Second
	withdrawTime = 100 * time.Millisecond // After an error, a slower withdrawal continues in the background.
	stepTime     = 20 * time.Second       // An attempt stays open for this long after it was replaced.
	longestWait  = 24 * time.Hour         // A longer wait takes several requests.
	listed       = 10                     // With many waiters, longer lists of the queue would be expensive.
)

// Client connects to one cluster. It is safe for concurrent use.
type Client struct {
	nodes         []*pool
	current       atomic.Int32
	ttl, patience time.Duration
	open          context.Context
	close         context.CancelFunc
}

// New returns a client whose locks have a lease of ttl. It connects on the first request.
func New(ttl time.Duration, urls ...string) (*Client, error) {
	return NewWithOptions(ttl, func(*redis.Options) {}, urls...)
}

// NewWithOptions lets configure change the go-redis options of each URL, such as TLSConfig.
// The client sets the protocol, timeouts, retries and pool size itself.
func NewWithOptions(ttl time.Duration, configure func(*redis.Options), urls ...string) (*Client, error) {
	if len(urls) == 0 || ttl < time.Second {
		return nil, errors.New("paxlock: pass a ttl of at least 1 second, and a redis:// URL")
	}
	// The patience leaves a renewal time to try three nodes.
	c := &Client{ttl: ttl, patience: min(2*time.Second, ttl/5)}
	c.open, c.close = context.WithCancel(context.Background())
	host, _ := os.Hostname()
	name := regexp.MustCompile(`[^!-~]`).ReplaceAllString(fmt.Sprint(host, ":", os.Getpid()), "_")
	for _, url := range urls {
		o, err := redis.ParseURL(url)
		if err != nil {
			return nil, err
		}
		configure(o)
		o.Protocol, o.MaxRetries, o.DialerRetries, o.PoolSize, o.MinIdleConns = 2, -1, 1, 1, 0
		o.DialTimeout, o.ReadTimeout, o.WriteTimeout = stepTime, -1, -1
		onConnect := o.OnConnect
		o.OnConnect = func(ctx context.Context, cn *redis.Conn) error {
			if onConnect != nil {
				if err := onConnect(ctx, cn); err != nil {
					return err
				}
			}
			if o.ClientName == "" {
				cn.ClientSetName(ctx, name) // Fails if the user lacks the permission.
			}
			return cn.Do(ctx, "LOCK.SESSION").Err() // Keeps the queue position if this connection closes.
		}
		c.nodes = append(c.nodes, &pool{o, make(chan *redis.Client, 16)})
		// A failover to another database or tenant would find the lock free.
		if first := c.nodes[0].options; o.Username != first.Username || o.DB != first.DB {
			return nil, errors.New("paxlock: all URLs must have the same user and database")
		}
	}
	return c, nil
}

// Close closes the connections. Release all locks first.
func (c *Client) Close() {
	c.close()
	for _, node := range c.nodes {
		node.clear()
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
		switch r := l.sendRelease("TOKEN", l.Token); {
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

type reply struct {
	value         any
	err           error
	sent          time.Time
	node, attempt int
}

// send returns the first reply to any attempt, unless ctx is done before.
// An attempt that fails or is silent starts another at the next node. A silent one may still succeed.
func (l *Lock) send(ctx context.Context, waitUntil time.Time, command string, rest ...any) reply {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	c, node, id := l.client, int(l.client.current.Load()), l.owner
	if len(c.nodes) > 1 {
		id = "failover/" + id // Redlock ports, which do not share their locks, reject IDs with this prefix.
	}
	replies, unanswered, untrusted, lastErr := make(chan reply), 0, map[int]bool{}, errors.New("no reply")
	for attempt := 1; ctx.Err() == nil; attempt++ {
		latest, replace := context.WithCancel(ctx)
		args := append(append([]any{command, l.key, l.owner}, rest...), "SEQ", id, l.number.Add(1))
		patience, queued, leaveNode := c.patience<<(unanswered/len(c.nodes)), make(chan bool), true
		if wait := min(time.Until(waitUntil), longestWait); wait > 0 {
			args, patience = append(args, "WAIT", wait.Milliseconds()+1), patience+c.patience/2
			go l.probe(latest, c.nodes[node], wait, queued)
		}
		unanswered++
		go func(r reply) {
			r.value, r.err = c.call(latest, c.nodes[r.node], args...).Result()
			select {
			case replies <- r:
			case <-ctx.Done():
			}
		}(reply{sent: time.Now(), node: node, attempt: attempt})

		for due := time.After(patience); due != nil && ctx.Err() == nil; {
			select {
			case <-ctx.Done():
			case <-due:
				due = nil
			case isQueued := <-queued:
				if due = time.After(patience); !isQueued {
					due, leaveNode = nil, false
				}
			case r := <-replies:
				unanswered--
				if r.err == redis.Nil && r.attempt < attempt && time.Until(waitUntil) > 0 {
					continue // A later attempt has taken over the queue position.
				}
				if !isNodeFailure(r.err) && !matches(repeatable, r.err) {
					replace()
					c.current.Store(int32(r.node))
					return r
				}
				lastErr = r.err
				if l.Token == 0 && matches(badCertificate, r.err) { // A holder keeps trying.
					if untrusted[r.node] = true; len(untrusted) == len(c.nodes) {
						cancel(ErrUnavailable)
					}
				}
				if r.attempt == attempt {
					queued, leaveNode = nil, isNodeFailure(r.err)
					due = time.After(mathrand.N(time.Duration(min(20*attempt, 250)) * time.Millisecond))
				}
			}
		}
		replace()
		if leaveNode && ctx.Err() == nil {
			c.nodes[node].clear() // The idle connections to this node are probably broken too.
			node = (node + 1) % len(c.nodes)
			c.current.Store(int32(node))
		}
	}
	return reply{err: fmt.Errorf("%w (%s %s: %v)", context.Cause(ctx), command, l.key, lastErr)}
}

// probe confirms a wait until it is in doubt. A frozen node and a dropped connection cause no error.
// It reports false if the node works, but only a repeat can show whether the request is queued.
func (l *Lock) probe(ctx context.Context, node *pool, wait time.Duration, queued chan<- bool) {
	c, start := l.client, time.Now()
	for count := 1; sleep(ctx, c.patience/2) && time.Since(start) < wait; count++ {
		args := []any{"LOCK.TOKEN", l.key, "OWNER", l.owner}
		if count%5 == 0 {
			args = []any{"LOCK.QUEUE", l.key, "COUNT", listed}
		}
		value, err := c.call(ctx, node, args...).Result()
		waiters, _ := value.([]any)
		isQueued := err == redis.Nil || strings.Contains(fmt.Sprint(waiters), l.owner)
		isUnknown := len(waiters) == listed || err != nil && !isNodeFailure(err)
		if !isQueued && !isUnknown {
			return
		}
		select {
		case queued <- isQueued || time.Since(start) < time.Minute:
		case <-ctx.Done():
		}
	}
}

// pool has one go-redis client per connection, because go-redis cannot close selected connections of its own pool.
type pool struct {
	options *redis.Options
	idle    chan *redis.Client
}

// take returns an idle connection, or nil.
func (p *pool) take() (connection *redis.Client) {
	select {
	case connection = <-p.idle:
	default:
	}
	return connection
}

func (p *pool) put(connection *redis.Client) {
	select {
	case p.idle <- connection:
	default:
		connection.Close()
	}
}

func (p *pool) clear() {
	for connection := p.take(); connection != nil; connection = p.take() {
		connection.Close()
	}
}

// call sends one command. It gives up stepTime after ctx is done.
func (c *Client) call(ctx context.Context, node *pool, args ...any) *redis.Cmd {
	if c.open.Err() != nil {
		return redis.NewCmdResult(nil, redis.ErrClosed)
	}
	connection := node.take()
	if connection == nil {
		connection = redis.NewClient(node.options)
	}
	running, abort := context.WithCancel(c.open)
	defer abort()
	defer context.AfterFunc(ctx, func() { sleep(running, stepTime); abort() })()
	keepOpen := context.AfterFunc(running, func() { connection.Close() })
	cmd := connection.Do(running, args...)
	if running.Err() != nil {
		return redis.NewCmdResult(nil, os.ErrDeadlineExceeded)
	}
	if !isNodeFailure(cmd.Err()) && keepOpen() {
		if node.put(connection); c.open.Err() != nil {
			node.clear()
		}
	}
	return cmd
}

func isNodeFailure(err error) bool {
	var fromServer redis.Error
	if errors.As(err, &fromServer) {
		return matches(nodeFailure, fromServer)
	}
	return err != nil && !errors.Is(err, redis.ErrClosed)
}

func matches(pattern *regexp.Regexp, err error) bool {
	return err != nil && pattern.MatchString(err.Error())
}

// sleep returns false as soon as ctx is done.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}
