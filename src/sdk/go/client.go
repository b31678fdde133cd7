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
	"os"
	"regexp"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

// Version is the Paxlock release that this module belongs to.
const Version = "0.15.0"

// Client connects to one cluster. It is safe for concurrent use.
type Client struct {
	nodes         []*pool
	current       atomic.Int32
	ttl, patience time.Duration
	open          context.Context
	close         context.CancelFunc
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
		o.PipelinePoolSize = -1 // A second pool would repeat each failed dial or login, and has larger buffers.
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

// Close ends the observers and closes the connections. Release all locks first.
func (c *Client) Close() {
	c.close()
	for _, node := range c.nodes {
		node.clear()
	}
}
