package paxlock

import (
	"context"
	"fmt"
	"math"
	"net"
	"os"
	"regexp"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

// An attempt stays open for this long after it was replaced.
const stepTime = 20 * time.Second

// connectionBudget returns how many connections waiters may use. The other limits are fractions of it.
func connectionBudget() int {
	limits, _ := os.ReadFile("/proc/self/limits")
	if match := regexp.MustCompile(`Max open files +(\d+)`).FindSubmatch(limits); match != nil {
		files, _ := strconv.Atoi(string(match[1]))
		return max(8, min(128, files/4))
	}
	return 128
}

// slots has a semaphore for each use of a connection, so that no use can delay another.
type slots struct{ renewals, releases, others, probes, replaced, blocking chan struct{} }

func newSlots(budget int) slots {
	of := func(size int) chan struct{} { return make(chan struct{}, size) }
	half := budget / 2
	return slots{of(half), of(half), of(half), of(budget / 8), of(half), of(math.MaxInt32)} // Lines limit the waiters.
}

// pool has one go-redis client per connection, because go-redis cannot close selected connections of its own pool.
type pool struct {
	options *redis.Options
	limit   int
	mutex   sync.Mutex
	idle    []*redis.Client
}

// take returns an idle connection if more than reserve are left, or else nil and the number of idle connections.
func (p *pool) take(reserve int) (connection *redis.Client, idle int) {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	if last := len(p.idle) - 1; last >= reserve {
		connection, p.idle = p.idle[last], p.idle[:last]
	}
	return connection, len(p.idle)
}

func (p *pool) put(connection *redis.Client) {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	if len(p.idle) < p.limit {
		p.idle = append(p.idle, connection)
	} else {
		go connection.Close()
	}
}

// clear closes the idle connections, except for the keep that were used last.
func (p *pool) clear(keep int) {
	p.mutex.Lock()
	idle := p.idle[:max(0, len(p.idle)-keep)]
	p.idle = p.idle[len(idle):]
	p.mutex.Unlock()
	for _, connection := range idle {
		connection.Close()
	}
}

// call sends the commands as one pipeline, and returns their replies or the first error, which may be redis.Nil.
// It leaves reserve idle connections for renewals and releases. Once ctx is done, it gives up when alive is done too,
// or at most stepTime later.
func (c *Client) call(ctx, alive context.Context, node *pool, reserve int, commands ...[]any) ([]any, error) {
	connection, idle := node.take(reserve)
	if idle < reserve { // Open the reserve first, because there may be room for only one more connection.
		if _, err := c.call(ctx, alive, node, 0, []any{"LOCK.SESSION"}); err != nil {
			return nil, err
		}
		connection, _ = node.take(reserve)
	}
	isNew := connection == nil
	if isNew {
		connection = redis.NewClient(node.options)
	}
	running, abort := context.WithCancel(alive)
	defer abort()
	var isSettled atomic.Bool
	defer context.AfterFunc(ctx, func() {
		if c.linger(running); !isSettled.Swap(true) {
			abort()
			connection.Close()
		}
	})()
	values, err := exchange(running, connection, commands)
	switch {
	case isSettled.Swap(true):
		return nil, errNoReply
	case err == nil || err == redis.Nil || !isNew && !isNodeFailure(err):
		if node.put(connection); c.connected.Err() != nil {
			node.clear(0)
		}
	default:
		connection.Close()
		// The idle connections are probably broken too. A new one can also fail because there are too many.
		if !isNew && ctx.Err() == nil {
			node.clear(0)
		}
	}
	return values, err
}

// linger gives a replaced attempt time to finish, unless too many are open.
func (c *Client) linger(running context.Context) {
	select {
	case c.slots.replaced <- struct{}{}:
		select {
		case <-running.Done():
		case <-c.connected.Done():
		case <-time.After(stepTime):
		}
		<-c.slots.replaced
	default:
	}
}

func exchange(ctx context.Context, connection *redis.Client, commands [][]any) ([]any, error) {
	pipeline := connection.Pipeline()
	for _, command := range commands {
		pipeline.Do(ctx, command...)
	}
	results, err := pipeline.Exec(ctx)
	values := make([]any, len(results))
	for index, result := range results {
		values[index] = result.(*redis.Cmd).Val()
	}
	return values, err
}

// quietDialer defers a dial error to the first write, because go-redis prints dial errors with a process-wide logger.
func quietDialer(o *redis.Options) func(context.Context, string, string) (net.Conn, error) {
	dial := o.Dialer
	if dial == nil {
		dial = redis.NewDialer(o)
	}
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		connection, err := dial(ctx, network, address)
		if err != nil {
			unused, _ := net.Pipe()
			return failedDial{unused, fmt.Errorf("%w", err)}, nil // go-redis removes one layer of the error.
		}
		return connection, nil
	}
}

type failedDial struct {
	net.Conn
	err error
}

func (f failedDial) Write([]byte) (int, error) { return 0, f.err }
