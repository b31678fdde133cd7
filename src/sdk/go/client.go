// Package paxlock provides fair, renewed locks, semaphores and leader election with fencing tokens, for the Paxlock
// lock server.
//
// Create one [Client] per process with [New], and take locks with [Client.Acquire], [Client.AcquireWith] or
// [Client.Campaign]. Retries and losses are logged to [log/slog.Default].
package paxlock

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

// Version is the Paxlock release that this module belongs to.
const Version = "0.16.0"

const closeTime = 10 * time.Second

// Client connects to one cluster. It is safe for concurrent use.
type Client struct {
	nodes   []*pool
	current atomic.Int32
	ttl     time.Duration
	slots   slots
	lines   lines
	owners  owners
	events  listener

	open, connected   context.Context // They end when Close begins and returns.
	close, disconnect context.CancelFunc
	closing           sync.Once
	mutex             sync.Mutex
	locks             map[*Lock]bool // From the request until the cluster no longer has it.
}

// New returns a client whose locks have a lease of ttl. Pass an agent's URL, or one for each node.
// It connects on the first request.
func New(ttl time.Duration, urls ...string) (*Client, error) {
	return NewWithOptions(ttl, func(*redis.Options) {}, urls...)
}

// NewWithOptions lets configure change the go-redis options of each URL, such as TLSConfig.
// The client sets the protocol, timeouts, retries and pool size itself.
func NewWithOptions(ttl time.Duration, configure func(*redis.Options), urls ...string) (*Client, error) {
	if len(urls) == 0 || ttl < time.Second {
		return nil, errors.New("paxlock: pass a ttl of at least 1 second, and a redis:// URL")
	}
	budget := connectionBudget()
	c := &Client{ttl: ttl, slots: newSlots(budget), locks: map[*Lock]bool{}}
	c.lines.limit, c.lines.byName = budget, map[lineName]*line{}
	c.owners.byName = map[string]*owner{}
	c.events.client, c.events.channels, c.events.wake = c, map[string]map[*Lock]bool{}, make(chan struct{}, 1)
	c.open, c.close = context.WithCancel(context.Background())
	c.connected, c.disconnect = context.WithCancel(context.Background())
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
		o.PipelinePoolSize = -1 // A second pool would repeat each failed dial or login, and has larger buffers.
		o.Dialer = quietDialer(o)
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
		c.nodes = append(c.nodes, &pool{options: o, limit: budget / 2})
		// A failover to another database or tenant would find the lock free.
		if first := c.nodes[0].options; o.Username != first.Username || o.DB != first.DB {
			return nil, errors.New("paxlock: all URLs must have the same user and database")
		}
	}
	return c, nil
}

// EnablePriorities makes the queue of key honour priorities. The cluster keeps this setting, so one call is enough.
func (c *Client) EnablePriorities(ctx context.Context, key string) error {
	return c.setOption(ctx, key, "POLICY", "PRIORITY")
}

// SetLimit gives a semaphore a limit that overrides the Limit of all clients. A limit of 0 removes it.
func (c *Client) SetLimit(ctx context.Context, key string, limit int) error {
	return c.setOption(ctx, key, "LIMIT", limit)
}

func (c *Client) setOption(ctx context.Context, key, name string, value any) error {
	return c.ask(ctx, key, []any{"LOCK.SETOPTIONS", key, name, value}).err
}

// ask sends a command that needs no number.
func (c *Client) ask(ctx context.Context, key string, command []any) reply {
	s := requester{client: c, key: key, ttl: c.ttl}
	return s.send(ctx, request{commands: [][]any{command}, limit: time.Now().Add(requestTime)})
}

// Close ends all waits and observers with [ErrClosed], and reports every held lock as lost. It stops renewing those
// locks, but does not release them, because their work may still be running. It waits for up to 10 seconds until each
// has been released or has expired.
func (c *Client) Close() {
	c.closing.Do(func() {
		c.mutex.Lock()
		c.close()
		locks := slices.Collect(maps.Keys(c.locks))
		c.mutex.Unlock()
		for _, l := range locks {
			l.end(errClosing)
		}
		limit, cancel := context.WithTimeout(context.Background(), closeTime)
		defer cancel()
		for _, l := range locks {
			select {
			case <-l.finished:
			case <-limit.Done():
			}
		}
		c.disconnect()
		for _, node := range c.nodes {
			node.clear(0)
		}
	})
}

// register returns false if the client is closed.
func (c *Client) register(l *Lock) bool {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if c.open.Err() == nil {
		c.locks[l] = true
	}
	return c.locks[l]
}

func (c *Client) unregister(l *Lock) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if c.locks[l] {
		delete(c.locks, l)
		close(l.finished)
	}
}

func (c *Client) lockCount() int {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	return len(c.locks)
}
